"""An app that imports a consumer group which otherwise only the URLconf has."""
