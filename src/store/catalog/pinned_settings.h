/*
 * pinned_settings.h - the settings under which a value has the same text on every node (W12).
 */
#ifndef PAXOSKV_STORE_CATALOG_PINNED_SETTINGS_H
#define PAXOSKV_STORE_CATALOG_PINNED_SETTINGS_H

#include "postgres.h"

/* Pins the settings in a new GUC nesting level, which is returned, or for the life of the process. */
extern int replicated_pin_settings(void);
/* The same, but does nothing and returns 0 if search_path still has its pinned value. */
extern int replicated_repin_settings(void);
extern void replicated_unpin_settings(int level);
extern void replicated_pin_settings_for_life(void);

/*
 * Users' functions must not see the pinned settings (M50).  This returns a line "name=value" for each that has another value now, or had
 * one before it was pinned for life.
 */
extern const char *unpinned_settings(void);
/* Applies such lines until the current GUC nesting level ends.  With "only_display", a dump's constants can still be read. */
extern void use_unpinned_settings(const char *lines, bool only_display);

/*
 * Parsing nested values, such as JSON, needs stack.  Workers permanently get more than the origin allows
 * itself while the settings are pinned, so they can parse whatever the origin could.
 */
extern void replicated_deepen_stack(void);
extern void replicated_limit_stack(void);

#endif /* PAXOSKV_STORE_CATALOG_PINNED_SETTINGS_H */
