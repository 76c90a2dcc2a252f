'use strict';
/*
 * Continue an admin action that runs over several requests by submitting the progress form until the user presses Stop.
 * Without JavaScript, the user presses Continue instead. Stop is saved in sessionStorage, so that it also takes effect
 * on the next page if a request is already in flight.
 */
{
    const PAUSE = 800; // Milliseconds. Gives the user time to press Stop, and spreads the database load.
    const STOPPED = 'pgbus-stopped';

    const start = function() {
        const form = document.querySelector('form[data-pgbus-parts]');
        if (!form) {
            return;
        }
        const stop = form.querySelector('[data-pgbus-stop]');
        const next = form.querySelector('[data-pgbus-continue]');
        const halt = function() {
            window.clearTimeout(timer);
            window.sessionStorage.setItem(STOPPED, form.dataset.pgbusParts);
            stop.hidden = true;
            next.hidden = false;
            document.getElementById('pgbus-goes-on').hidden = true;
            document.getElementById('pgbus-is-stopped').hidden = false;
        };
        const timer = window.setTimeout(function() {
            form.requestSubmit(); // Unlike submit(), this lets forms.js see the request.
        }, PAUSE);
        stop.hidden = false;
        stop.focus(); // Lets keyboard users reach Stop in time.
        next.hidden = true;
        stop.addEventListener('click', halt);
        next.addEventListener('click', function() {
            window.sessionStorage.removeItem(STOPPED);
        });
        if (window.sessionStorage.getItem(STOPPED) === form.dataset.pgbusParts) {
            halt();
        }
    };

    window.addEventListener('load', start);
}
