/*
 * control_host.h - the control state as the consensus worker's state machine.
 */
#ifndef PAXOSKV_PHYSICAL_CONTROL_HOST_H
#define PAXOSKV_PHYSICAL_CONTROL_HOST_H

#include "store/consensus/state_machine.h"

extern const StateMachine control_machine;

#endif /* PAXOSKV_PHYSICAL_CONTROL_HOST_H */
