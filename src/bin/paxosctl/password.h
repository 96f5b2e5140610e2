/*
 * password.h - asks for a password at the terminal, as psql does.
 */
#ifndef PASSWORD_H
#define PASSWORD_H

/* As long as the program runs. */
const char *password_read(void);

#endif /* PASSWORD_H */
