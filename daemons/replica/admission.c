// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/admission.h"

#include "os/json_field.h"
#include "os/log.h"

#include <stdio.h>
#include <string.h>

static char tee[16] = "software";
static bool is_protected;

void admission_take(const json_t *answer)
{
    is_protected = field_flag(answer, "protected");
    if (!field_is(answer, "tee", "")) {
        (void)snprintf(tee, sizeof(tee), "%s", field_text(answer, "tee"));
    }
}

const char *admission_tee(void)
{
    return tee;
}

bool admission_is_protected(void)
{
    return is_protected;
}

void admission_log(void)
{
    if (is_protected) {
        node_log("info", "protected: the CAS has accepted this replica's evidence, of kind %s",
                 tee);
    } else {
        node_log("warning", "%s, NOT PROTECTED: whoever administers this machine can read the data",
                 strcmp(tee, "software") == 0 ? "SOFTWARE" : "DEBUG MODE");
    }
}
