/* Of all settings only this one; see postgres.h two folders above. */
extern int paxoskv_watch_buffer;
