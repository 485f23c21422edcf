// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_COMPARE_H
#define GATEWAY_JSON_COMPARE_H

/* Compares values by their meaning: 1 equals 1.0, and the order of members does not count. Pure. */

#include "gateway/json/text.h"

/* No gateway writes a deeper value, whatever its --nesting-depth. */
enum { JSON_DEPTH_MAX = 1000 };

/* These are bits, so that a set of them describes an operator. */
enum json_order : unsigned {
    JSON_UNORDERED = 0, /* Their types differ, or they are different arrays or objects. */
    JSON_LESS = 1,
    JSON_EQUAL = 2,
    JSON_GREATER = 4,
};

enum json_order json_compare(struct bytes a, struct bytes b, struct work *work);

#endif
