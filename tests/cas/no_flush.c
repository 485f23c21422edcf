// SPDX-License-Identifier: Apache-2.0
/* For tests that commit thousands of times and never cut the power. SQLite calls these, too. */
#include <unistd.h>

__attribute__((visibility("default"))) int fsync(int fd)
{
    return fd < 0 ? -1 : 0;
}

__attribute__((visibility("default"))) int fdatasync(int fildes)
{
    return fsync(fildes);
}
