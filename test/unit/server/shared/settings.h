/* Of all settings only this one; see postgres.h in the folder above. */
extern int paxoskv_watch_buffer;
