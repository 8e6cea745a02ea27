/* The durable image of a directory tree: the part of it that a power loss would leave. */

#include <stdint.h>

/* Keeps the image of `disk` in `directory`. If there is no image yet, all that `disk` holds counts as durable. */
void image_open(const char *directory, const char *disk);

/* Records a completed sync of a directory, or of a file that had `length` bytes when the sync began. */
void image_sync(int fd, int64_t length);

/* Held around a rename, so that a concurrent sync of the directory sees one of the two names. */
void image_lock_names(void);
void image_unlock_names(void);

/* Ends the process. A fault library that goes on after an error would report losses that no disk can cause. */
_Noreturn void fail(const char *action, const char *subject);
