// SPDX-License-Identifier: Apache-2.0
#include "guest/dhcp/lease.h"

#include "common/decimal.h"

#include <stdarg.h>
#include <stdio.h>

enum { MTU_MIN = 1280, MTU_MAX = 9999 };

/* Removes and returns what precedes the separator, or all if there is none. */
static struct bytes take_until(struct bytes *rest, uint8_t separator)
{
    const uint8_t *end = rest->n == 0 ? NULL : memchr(rest->p, separator, rest->n);
    const struct bytes taken = {rest->p, end == NULL ? rest->n : (size_t)(end - rest->p)};

    *rest = end == NULL ? (struct bytes){0} : (struct bytes){end + 1, rest->n - taken.n - 1};
    return taken;
}

/* Returns 0 unless it can be the address of another machine. Google also assigns 240.0.0.0/4. */
static uint32_t parse_address(struct bytes text)
{
    uint32_t address = 0;

    for (int i = 0; i < 4; i++) {
        uint64_t part;

        if (!decimal_parse_bytes(i < 3 ? take_until(&text, '.') : text, UINT8_MAX, &part)) {
            return 0;
        }
        address = address << 8 | (uint32_t)part;
    }
    const uint32_t first = address >> 24;
    const bool is_multicast = first >= 224 && first < 240;

    return first == 0 || first == 127 || is_multicast || address == UINT32_MAX ? 0 : address;
}

static bool is_word(struct bytes text, const char *word)
{
    return bytes_equal(text, (struct bytes){(const uint8_t *)word, strlen(word)});
}

static void add_name_server(struct lease *lease, uint32_t address)
{
    for (size_t i = 0; i < LEASE_SERVERS_MAX; i++) {
        if (lease->name_servers[i] == 0) {
            lease->name_servers[i] = address;
            return;
        }
    }
}

bool lease_parse(struct bytes line, struct lease *ret)
{
    *ret = (struct lease){.bits = 32};
    while (line.n > 0) {
        struct bytes value = take_until(&line, ' ');
        const struct bytes name = take_until(&value, '=');
        uint64_t number;

        if (is_word(name, "address")) {
            ret->address = parse_address(value);
        } else if (is_word(name, "bits") && decimal_parse_bytes(value, 32, &number)) {
            ret->bits = (uint32_t)number;
        } else if (is_word(name, "mtu") && decimal_parse_bytes(value, MTU_MAX, &number)) {
            ret->mtu = number < MTU_MIN ? 0 : (uint32_t)number;
        } else if (is_word(name, "router") && ret->router == 0) {
            ret->router = parse_address(value);
        } else if (is_word(name, "dns")) {
            add_name_server(ret, parse_address(value));
        }
    }
    return ret->address != 0;
}

__attribute__((format(printf, 2, 3))) static void append(char *to, const char *format, ...)
{
    const size_t used = strlen(to);
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(to + used, LEASE_TEXT_MAX - used, format, arguments);
    va_end(arguments);
}

static void append_address(char *to, uint32_t a)
{
    append(to, "%s%u.%u.%u.%u", to[0] == '\0' ? "" : " ", a >> 24, a >> 16 & 0xff, a >> 8 & 0xff,
           a & 0xff);
}

void lease_format(const struct lease *lease, char to[static LEASE_TEXT_MAX])
{
    to[0] = '\0';
    append_address(to, lease->address);
    append(to, " %u", lease->bits);
    if (lease->mtu == 0) {
        append(to, " -");
    } else {
        append(to, " %u", lease->mtu);
    }
    if (lease->router == 0) {
        append(to, " -");
    } else {
        append_address(to, lease->router);
    }
    for (size_t i = 0; i < LEASE_SERVERS_MAX && lease->name_servers[i] != 0; i++) {
        append_address(to, lease->name_servers[i]);
    }
}
