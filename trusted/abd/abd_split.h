// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_SPLIT_H
#define TRUSTED_ABD_ABD_SPLIT_H

/* How the machine of a group hands over to those of its children (GROW-7). All share one heap. */

#include "trusted/abd/abd.h"
#include "trusted/wire/key_slot.h"

/* With no peer up: ends all operations, without replies. The machine takes no step any more. */
void abd_split_retire(struct abd *parent, uint64_t now_ns, struct abd_out *scratch);
/* For a new machine: what is of the whole group. It changes nothing in the parent.
 * ENCLAVE_MEMORY */
enum err abd_split_copy_state(struct abd *child, struct abd *parent,
                              const struct slot_range *slots);
/* After that: these move what is kept for keys. ENCLAVE_MEMORY: nothing has moved. */
enum err abd_split_move_notes(struct abd *child, struct abd *parent,
                              const struct slot_range *slots);
void abd_split_move_proposals(struct abd *child, struct abd *parent,
                              const struct slot_range *slots);
/* Writes a page of abd_gc_export with only the keys of these slots; `to` has room for the whole.
 * MALFORMED */
enum err abd_split_gc_page(struct bytes page, const struct slot_range *slots, struct writer *to);

/* GROW-3 */
void abd_raise_value_max(struct abd *a, uint32_t value_max);

#endif
