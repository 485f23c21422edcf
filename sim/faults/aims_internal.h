// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_AIMS_INTERNAL_H
#define SIM_FAULTS_AIMS_INTERNAL_H

/* What the files of aims share. */

#include "sim/faults/aims.h"

void aims_crowd(struct swarm *s, struct prng *p);
void aims_only_registers(struct swarm *s);
void aims_short_lives(struct swarm *s, struct prng *p);
void aims_mostly_txns(struct swarm *s, struct prng *p);
void aims_redis_clients(struct swarm *s, struct prng *p);
void aims_forbid_failures(struct swarm *s);

void aim_votes(struct swarm *s, struct prng *p, enum level level);
void aim_offers(struct swarm *s, struct prng *p, enum level level);
void aim_ballots(struct swarm *s, struct prng *p, enum level level);
void aim_collection(struct swarm *s, struct prng *p, enum level level);
void aim_paths(struct swarm *s, struct prng *p, enum level level);
void aim_leaving(struct swarm *s, struct prng *p, enum level level);
void aim_upgrades(struct swarm *s, struct prng *p, enum level level);
void aim_expiry(struct swarm *s, struct prng *p, enum level level);
void aim_caches(struct swarm *s, struct prng *p, enum level level);
void aim_power(struct swarm *s, struct prng *p, enum level level);
void aim_repeats(struct swarm *s, struct prng *p, enum level level);
void aim_convoys(struct swarm *s, struct prng *p, enum level level);
void aim_direct(struct swarm *s, struct prng *p, enum level level);
void aim_ends(struct swarm *s, struct prng *p, enum level level);
void aim_blackouts(struct swarm *s, struct prng *p, enum level level);
void aim_returns(struct swarm *s, struct prng *p, enum level level);
void aim_rekeys(struct swarm *s, struct prng *p, enum level level);

void aim_disks(struct swarm *s, struct prng *p, enum level level);
void aim_txns(struct swarm *s, struct prng *p, enum level level);
void aim_races(struct swarm *s, struct prng *p, enum level level);
void aim_lifetimes(struct swarm *s, struct prng *p, enum level level);
void aim_updates(struct swarm *s, struct prng *p, enum level level);
void aim_records(struct swarm *s, struct prng *p, enum level level);
void aim_absence(struct swarm *s, struct prng *p, enum level level);
void aim_duels(struct swarm *s, struct prng *p, enum level level);
void aim_snapshots(struct swarm *s, struct prng *p, enum level level);
void aim_kinds(struct swarm *s, struct prng *p, enum level level);
void aim_rights(struct swarm *s, struct prng *p, enum level level);
void aim_greed(struct swarm *s, struct prng *p, enum level level);
void aim_contention(struct swarm *s, struct prng *p, enum level level);
void aim_large(struct swarm *s, struct prng *p, enum level level);
void aim_objects(struct swarm *s, struct prng *p, enum level level);
void aim_pages(struct swarm *s, struct prng *p, enum level level);
void aim_staging(struct swarm *s, struct prng *p, enum level level);
void aim_gateways(struct swarm *s, struct prng *p, enum level level);
void aim_intent_gateways(struct swarm *s, struct prng *p, enum level level);
void aim_watches(struct swarm *s, struct prng *p, enum level level);
void aim_channels(struct swarm *s, struct prng *p, enum level level);

void aim_redis(struct swarm *s, struct prng *p, enum level level);
void aim_scans(struct swarm *s, struct prng *p, enum level level);
void aim_large_values(struct swarm *s, struct prng *p, enum level level);
void aim_limits(struct swarm *s, struct prng *p, enum level level);
void aim_watched_streams(struct swarm *s, struct prng *p, enum level level);
void aim_slow_scripts(struct swarm *s, struct prng *p, enum level level);
void aim_patches(struct swarm *s, struct prng *p, enum level level);
void aim_near_reads(struct swarm *s, struct prng *p, enum level level);
void aim_forwarding(struct swarm *s, struct prng *p, enum level level);
void aim_deployed(struct swarm *s, struct prng *p, enum level level);
void aim_machines(struct swarm *s, struct prng *p, enum level level);
void aim_searches(struct swarm *s, struct prng *p, enum level level);
void aim_subscribers(struct swarm *s, struct prng *p, enum level level);
void aim_slow_disks(struct swarm *s, struct prng *p, enum level level);
void aim_full_disk(struct swarm *s, struct prng *p, enum level level);
void aim_busy_disks(struct swarm *s, struct prng *p, enum level level);
void aim_engines(struct swarm *s, struct prng *p, enum level level);
void aim_revocations(struct swarm *s, struct prng *p, enum level level);

void aim_answers(struct swarm *s, struct prng *p, enum level level);
void aim_full(struct swarm *s, struct prng *p, enum level level);
void aim_paged(struct swarm *s, struct prng *p, enum level level);
void aim_access_log(struct swarm *s, struct prng *p, enum level level);
void aim_overload(struct swarm *s, struct prng *p, enum level level);
void aim_dead_pages(struct swarm *s, struct prng *p, enum level level);
void aim_allocations(struct swarm *s, struct prng *p, enum level level);

void aim_flushes(struct swarm *s, struct prng *p, enum level level);
void aim_tears(struct swarm *s, struct prng *p, enum level level);
void aim_timers(struct swarm *s, struct prng *p, enum level level);
void aim_restarts(struct swarm *s, struct prng *p, enum level level);
void aim_held_answers(struct swarm *s, struct prng *p, enum level level);
void aim_journals(struct swarm *s, struct prng *p, enum level level);

void aim_commits(struct swarm *s, struct prng *p, enum level level);
void aim_commit_races(struct swarm *s, struct prng *p, enum level level);
void aim_commit_doubts(struct swarm *s, struct prng *p, enum level level);
void aim_commit_power(struct swarm *s, struct prng *p, enum level level);
void aim_commit_splits(struct swarm *s, struct prng *p, enum level level);
void aim_commit_parts(struct swarm *s, struct prng *p, enum level level);
void aim_commit_resplits(struct swarm *s, struct prng *p, enum level level);
void aim_hash_tags(struct swarm *s, struct prng *p, enum level level);
void aim_commit_timers(struct swarm *s, struct prng *p, enum level level);
void aim_commit_snapshots(struct swarm *s, struct prng *p, enum level level);
void aim_worker_commits(struct swarm *s, struct prng *p, enum level level);
void aim_worker_races(struct swarm *s, struct prng *p, enum level level);
void aim_worker_power(struct swarm *s, struct prng *p, enum level level);
void aim_five_commits(struct swarm *s, struct prng *p, enum level level);
void aim_five_races(struct swarm *s, struct prng *p, enum level level);
void aim_five_doubts(struct swarm *s, struct prng *p, enum level level);
void aim_five_power(struct swarm *s, struct prng *p, enum level level);
void aim_cached_reads(struct swarm *s, struct prng *p, enum level level);
void aim_five_reads(struct swarm *s, struct prng *p, enum level level);
void aim_worker_reads(struct swarm *s, struct prng *p, enum level level);
void aim_worker_scans(struct swarm *s, struct prng *p, enum level level);

void aim_chains(struct swarm *s, struct prng *p, enum level level);
void aim_chain_doubts(struct swarm *s, struct prng *p, enum level level);
void aim_chain_power(struct swarm *s, struct prng *p, enum level level);
void aim_chain_races(struct swarm *s, struct prng *p, enum level level);

#endif
