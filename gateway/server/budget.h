// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_BUDGET_H
#define GATEWAY_SERVER_BUDGET_H

/* Fits the gateway's limits into its enclave, or into a limit on its address space. There every
 * mapping counts, whether it is touched or not. */

#include "gateway/server/gateway.h"

/* Lowers the limits on memory, connections and waiting scripts where they would not fit, and logs
 * the result. UNAVAILABLE: there is too little for any gateway. */
enum err budget_fit(struct gateway_options *o, struct explain *why);

#endif
