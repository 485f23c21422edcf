// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/rmw/abd_rmw.h"

#include <stdckdint.h>
#include <stdcountof.h>

/* ---- decimal numbers of 64 bits, as Redis has them: no sign but '-', no leading zero ---- */

static bool parse_int64(struct bytes text, int64_t *ret)
{
    bool minus = text.n > 0 && text.p[0] == '-';
    size_t i = minus ? 1 : 0;
    uint64_t most = minus ? (uint64_t)INT64_MAX + 1 : (uint64_t)INT64_MAX;
    uint64_t sum = 0;

    if (text.n == i || text.n - i > CLIENT_NUMBER_MAX - 1) {
        return false;
    }
    if (text.p[i] == '0' && (text.n > 1)) {
        return false;
    }
    for (; i < text.n; i++) {
        uint64_t digit = (uint64_t)text.p[i] - '0';

        if (digit > 9 || sum > (most - digit) / 10) {
            return false;
        }
        sum = sum * 10 + digit;
    }
    *ret = (int64_t)(minus ? 0 - sum : sum);
    return true;
}

uint8_t abd_format_number(int64_t n, uint8_t to[static CLIENT_NUMBER_MAX])
{
    uint64_t rest = n < 0 ? 0 - (uint64_t)n : (uint64_t)n;
    uint8_t digits[CLIENT_NUMBER_MAX];
    uint8_t digits_n = 0, len = 0;

    do {
        digits[digits_n++] = (uint8_t)('0' + rest % 10);
        rest /= 10;
    } while (rest != 0);
    if (n < 0) {
        to[len++] = '-';
    }
    while (digits_n > 0) {
        to[len++] = digits[--digits_n];
    }
    return len;
}

/* ---- the operations ---- */

static enum err increment(const struct abd_eval_in *in, struct abd_eval *ret)
{
    int64_t old = 0, sum;

    if (!in->absent && !parse_int64(in->value, &old)) {
        return ERR_NOT_NUMBER;
    }
    if (ckd_add(&sum, old, in->request->delta)) {
        return ERR_OVERFLOW;
    }
    ret->text_len = abd_format_number(sum, ret->text);
    ret->parts[0] = (struct bytes){.p = ret->text, .n = ret->text_len};
    return OK;
}

static enum err append(const struct abd_eval_in *in, struct abd_eval *ret)
{
    struct bytes more = client_request_new(in->request);
    size_t old_n = in->absent ? 0 : in->value.n;

    if (old_n + more.n > in->value_max) {
        return ERR_TOO_BIG;
    }
    ret->parts[0] = (struct bytes){.p = in->value.p, .n = old_n};
    ret->parts[1] = more;
    ret->text_len = abd_format_number((int64_t)(old_n + more.n), ret->text);
    return OK;
}

static enum err compare(const struct abd_eval_in *in)
{
    if (in->absent) {
        return ERR_NOT_FOUND;
    }
    return bytes_equal(in->value, client_request_expect(in->request)) ? OK : ERR_MISMATCH;
}

static enum err replace(const struct abd_eval_in *in, struct abd_eval *ret)
{
    ret->parts[0] = client_request_new(in->request);
    return OK;
}

static enum err compare_and_set(const struct abd_eval_in *in, struct abd_eval *ret)
{
    TRY(compare(in));
    return replace(in, ret);
}

static enum err put_new(const struct abd_eval_in *in, struct abd_eval *ret)
{
    return in->absent ? replace(in, ret) : ERR_MISMATCH;
}

static enum err delete_if(const struct abd_eval_in *in, struct abd_eval *ret)
{
    ret->tombstone = true;
    return compare(in);
}

static enum err delete_present(const struct abd_eval_in *in, struct abd_eval *ret)
{
    ret->tombstone = true;
    return in->absent && in->request->terms.flags != CLIENT_EVEN_IF_ABSENT ? ERR_NOT_FOUND : OK;
}

static enum err keep_bytes(const struct abd_eval_in *in, struct abd_eval *ret)
{
    ret->parts[0] = in->value;
    return in->absent ? ERR_NOT_FOUND : OK;
}

static enum err compare_version(const struct abd_eval_in *in)
{
    struct reader r = {.rest = client_request_expect(in->request)};
    struct tag version = get_tag(&r);

    if (in->absent) {
        return tag_is_zero(version) ? OK : ERR_NOT_FOUND;
    }
    return tag_compare(version, in->tag) == 0 ? OK : ERR_MISMATCH;
}

/* CLI-40 */
static enum err check_condition(const struct abd_eval_in *in)
{
    switch ((enum client_when)in->request->terms.when) {
    case CLIENT_ALWAYS:
        return OK;
    case CLIENT_IF_ABSENT:
        return in->absent ? OK : ERR_MISMATCH;
    case CLIENT_IF_PRESENT:
        return in->absent ? ERR_NOT_FOUND : OK;
    case CLIENT_IF_VERSION:
        return compare_version(in);
    case CLIENT_IF_VALUE:
        return compare(in);
    }
    return ERR_USAGE;
}

/* One pure function for each row of rmw_rules. */
static enum err (*const evaluators[])(const struct abd_eval_in *in, struct abd_eval *ret) = {
    [CLIENT_RMW_CAS] = compare_and_set, [CLIENT_RMW_PUT_NEW] = put_new,
    [CLIENT_RMW_INCR] = increment,      [CLIENT_RMW_APPEND] = append,
    [CLIENT_RMW_GET_SET] = replace,     [CLIENT_RMW_DELETE_IF] = delete_if,
    [CLIENT_RMW_SET] = replace,         [CLIENT_RMW_DELETE] = delete_present,
    [CLIENT_RMW_EXPIRE] = keep_bytes,
};

_Static_assert(countof(evaluators) == CLIENT_RMW_TXN, "abd_txn.c has that");

/* KND-2: whether the request may go on at a key that holds no string. Guarded pages need
 * ANY_KIND for a delete too (OBJ-9). */
static bool takes_any_kind(const struct abd_eval_in *in)
{
    const struct client_request *r = in->request;
    const bool needs_flag = (r->rmw == CLIENT_RMW_DELETE && in->is_guarded_page) ||
                            r->terms.when == CLIENT_IF_VALUE ||
                            (r->terms.flags & CLIENT_RETURN_OLD) != 0;

    return r->rmw >= CLIENT_RMW_SET && (!needs_flag || (r->terms.flags & CLIENT_ANY_KIND) != 0);
}

enum err abd_evaluate(const struct abd_eval_in *in, struct abd_eval *ret)
{
    *ret = (struct abd_eval){0};
    if (in->request->old_max != 0 && !in->absent && in->value.n > in->request->old_max) {
        return ERR_BUSY; /* ABD-10: what cannot be answered is not done. */
    }
    if (in->request->op == CLIENT_GET) { /* EXP-4: it ends like a compare that fails. */
        return in->absent ? ERR_NOT_FOUND : ERR_MISMATCH;
    }
    if (in->kind != 0 && !takes_any_kind(in)) {
        return ERR_WRONG_KIND;
    }
    TRY(check_condition(in));
    return evaluators[in->request->rmw](in, ret);
}
