/*
 * trial.h - lets the library recognize that a trial of the shared settings has loaded it.
 */
#ifndef PAXOSKV_CONFIGURATION_TRIAL_H
#define PAXOSKV_CONFIGURATION_TRIAL_H

#include "postgres.h"

/* For _PG_init().  If this returns true, it has reported that paxoskv is loaded, and the library must change no file. */
extern bool trial_is_running(void);

#endif /* PAXOSKV_CONFIGURATION_TRIAL_H */
