"""The Django project of the everyday workload. Environment variables select the queue and the kind of job."""
