// SPDX-License-Identifier: Apache-2.0
#include "gateway/pages/pages.h"

const struct family pages_family = {.group = "generic", .end_engine = pages_fini};
