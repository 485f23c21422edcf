// SPDX-License-Identifier: Apache-2.0
/* The list of aims with their subjects, and the choice of one for a run. */
#include "sim/faults/aims.h"

#include "sim/faults/aims_internal.h"
#include "sim/faults/evictions.h"
#include "sim/faults/splits.h"
#include "sim/zones/outage.h"

#include <stdcountof.h>
#include <string.h>

// clang-format off
const struct aim aims[] = {
    {"deployed", "gateways share keys in a cluster with zones, workers and disks", true,
     aim_deployed,
     {{"staged commit", 80}, {"staged commit across workers", 70}, {"forwarded command", 60},
     {"recovered ledger", 30}, {"return from disks", 30}}},
    {"votes", "votes move under read-modify-writes of one key", true, aim_votes,
     {{"new configuration", 70}, {"Paxos round", 80}}},
    {"offers", "offered writes end in doubt while others read the key", false, aim_offers,
     {{"refused offer", 30}, {"read with write-back", 80}}},
    {"ballots", "ballots, records and promise floors meet small limits", false, aim_ballots,
     {{"outbid proposal", 70}}},
    {"collection", "keys are collected beside operations in doubt; stamps wrap", false,
     aim_collection,
     {{"collected tombstone", 70}}},
    {"answers", "one client asks for more long answers than it has room for", true, aim_answers,
     {{"request sent back as busy", 50}}},
    {"leaving", "replicas are told to end, and leave in order", true, aim_leaving,
     {{"orderly leave", 70}}},
    {"full", "memory is full everywhere while members change", false, aim_full,
     {{"short memory", 70}}},
    {"evictions", "members that still run are evicted for their silence", true, aim_evictions,
     {{"evicted member", 50}}},
    {"upgrades", "members are upgraded and set back while the level rises", true, aim_upgrades,
     {{"risen level", 50}}},
    {"expiry", "keys expire under conditional writes while clocks jump and stop", false,
     aim_expiry,
     {{"expired key", 70}}},
    {"power", "durable members lose power at once and return from their disks", true, aim_power,
     {{"power cut", 70}, {"return from disks", 50}}},
    {"repeats", "clients repeat writes whose first attempts are still under way", true,
     aim_repeats,
     {{"repeated write", 70}}},
    {"ends", "one host at a time is away for minutes, with writes of unknown outcome", true,
     aim_ends,
     {{"absent host", 80}}},
    {"none", "ordinary draws alone", false, NULL,
     {{"lost message", 35}}},
    {"convoys", "read-modify-writes of one key share instances, and are repeated", true,
     aim_convoys,
     {{"combined proposal", 70}}},
    {"direct", "three coordinators propose for one key without PREPARE", true, aim_direct,
     {{"direct proposal", 80}}},
    {"blackouts", "the power fails while read-modify-writes are half committed", true,
     aim_blackouts,
     {{"power cut", 80}, {"Paxos round", 80}}},
    {"returns", "disks come back old, or minutes late, beside unfinished writes", true,
     aim_returns,
     {{"return from disks", 70}}},
    {"disks", "disks fill and stall, and the power fails meanwhile", true, aim_disks,
     {{"full disk", 70}, {"power cut", 30}}},
    {"duels", "rivals outbid each other in a slow network", true, aim_duels,
     {{"outbid proposal", 70}}},
    {"txns", "transactions meet the faults of the other aims, and their clients vanish", true,
     aim_txns,
     {{"staged commit", 80}, {"commit with intents", 60}}},
    {"races", "transactions and plain operations on few keys overtake each other", true, aim_races,
     {{"commit with intents", 80}, {"aborted transaction", 50}}},
    {"lifetimes", "commits set times to live, and their owners stall or die", true, aim_lifetimes,
     {{"commit with intents", 70}, {"expired key", 70}}},
    {"updates", "transactions lock what they read, and validate beside PLACE", true, aim_updates,
     {{"commit with intents", 70}, {"validated read", 50}}},
    {"records", "records are used again and swept while commits are unsettled", true, aim_records,
     {{"commit with intents", 80}, {"aborted transaction", 50}}},
    {"absence", "keys come, go and are collected between the reads of a snapshot", true,
     aim_absence,
     {{"collected tombstone", 80}, {"validated read", 80}}},
    {"snapshots", "slow readers take snapshots beside transactions and faults", true,
     aim_snapshots,
     {{"snapshot", 70}}},
    {"contention", "32 transfers and audits at a time fight for 10 accounts", true, aim_contention,
     {{"commit with intents", 80}, {"aborted transaction", 80}}},
    {"rights", "clients with few rights meet intents without a record, and one of them cheats",
     true, aim_rights,
     {{"forbidden request", 80}, {"commit with intents", 70}}},
    {"kinds", "values of several kinds in transactions and plain operations", true, aim_kinds,
     {{"staged commit", 80}, {"commit with intents", 60}}},
    {"greed", "one client fills the tables of deduplication records", true, aim_greed,
     {{"full deduplication table", 70}}},
    {"paged", "members change while stores are full and their indexes paged", true, aim_paged,
     {{"paged index", 80}, {"new configuration", 50}}},
    {"allocations", "the allocations of one site fail, in the worlds of other aims", true,
     aim_allocations,
     {{"failed allocation", 50}}},
    {"flushes", "the power fails while conditional writes rest on unflushed puts", true,
     aim_flushes,
     {{"return from disks", 70}, {"Paxos round", 50}}},
    {"tears", "the power fails while transactions over two shards meet unflushed puts", true,
     aim_tears,
     {{"return from disks", 70}, {"commit with intents", 70}}},
    {"timers", "keys with a time to live return from disks while clocks jump and stop", true,
     aim_timers,
     {{"return from disks", 70}, {"expired key", 50}, {"wrong clock", 50}}},
    {"restarts", "single members restart, and use their disks or old ones as caches", true,
     aim_restarts,
     {{"key reused from a disk", 50}}},
    {"rekeys", "the power fails while journals move to new keys", true, aim_rekeys,
     {{"new key of a journal", 70}, {"return from disks", 70}}},
    {"journals", "members copy intents on keys with a time to live, and return from disks", true,
     aim_journals,
     {{"return from disks", 70}, {"commit with intents", 70}}},
    {"held-answers", "the power fails while answers wait for slow flushes", true, aim_held_answers,
     {{"power cut", 70}, {"quorum read", 80}}},
    {"outages", "whole zones are lost while members change", true, aim_outages,
     {{"lost zone", 35}}},
    {"paths", "long values cross bottlenecks, and paths whose MTU changes", true, aim_paths,
     {{"datagram above the MTU", 70}}},
    {"splits", "groups are split beside the faults of other aims", true, aim_splits,
     {{"split of groups", 80}}},
    {"workers", "the shards are split, and the nodes restart with more threads", true, aim_workers,
     {{"split of shards", 80}}},
    {"caches", "keys expire and are evicted in stores that are full and paged", false, aim_caches,
     {{"evicted key", 40}, {"expired key", 10}}},
    {"gateways", "pipelines of Redis commands meet each other, transactions and faults", true,
     aim_gateways,
     {{"staged commit", 80}, {"atomic read", 20}}},
    {"intent-gateways", "gateways commit with intents, and read across groups", true,
     aim_intent_gateways,
     {{"commit with intents", 70}, {"atomic read", 30}}},
    {"objects", "lists with tiny pages meet sweeps, faults and the death of gateways", true,
     aim_objects,
     {{"written page", 70}, {"swept page", 50}, {"staged commit", 80}}},
    {"pages", "paged lists meet eviction, expiry, splits and power cuts with a flush interval",
     true, aim_pages,
     {{"written page", 50}, {"swept page", 40}}},
    {"staging", "gateways make staged writes, and pause or die", true, aim_staging,
     {{"commit of leased pages", 50}}},
    {"dead-pages", "slow readers and removed entries take memory, also of a full store", true,
     aim_dead_pages,
     {{"swept page", 80}}},
    {"overload", "bursts of commands meet a slow gateway with little memory", true, aim_overload,
     {{"queued command", 50}}},
    {"large", "transactions of two or three keys count as large", true, aim_large,
     {{"large transaction", 70}}},
    {"watches", "clients watch keys and prefixes under the faults of other aims", true,
     aim_watches,
     {{"notice of a watch", 70}}},
    {"channels", "clients publish and listen under the faults of other aims", true, aim_channels,
     {{"delivered message", 70}}},
    {"redis", "Redis clients use every data type through gateways that pause and die", true,
     aim_redis,
     {{"staged commit", 80}, {"written page", 50}, {"failed gateway", 40}}},
    {"scans", "MULTI and scripts list, flush and swap databases beside writers", true, aim_scans,
     {{"MULTI or script that scans", 70}}},
    {"large-values", "strings and elements are longer than value_max", true, aim_large_values,
     {{"written page", 70}}},
    {"limits", "MULTI and scripts pass limits that Redis does not have", true, aim_limits,
     {{"MULTI or script above a limit", 70}}},
    {"watched-streams", "streams change between WATCH and EXEC", true, aim_watched_streams,
     {{"EXEC after a watched change", 70}}},
    {"near-reads", "gateways read from the replica of their zone, which lags", true,
     aim_near_reads,
     {{"near read", 80}, {"staged commit", 80}}},
    {"patches", "even short roots are cached, and travel as patches", true, aim_patches,
     {{"patch", 70}}},
    {"revocations", "rights are withdrawn from queued and blocked commands", true, aim_revocations,
     {{"forbidden request", 70}}},
    {"slow-scripts", "scripts compute for long while others write their keys", true,
     aim_slow_scripts,
     {{"slow script", 70}}},
    {"forwarding", "gateways forward commands while executors and relays fail", true,
     aim_forwarding,
     {{"forwarded command", 70}, {"recovered ledger", 25}, {"staged commit", 80}}},
    {"machines", "machines with a replica and a gateway die or are cut off", true, aim_machines,
     {{"lost machine", 50}, {"recovered ledger", 25}, {"staged commit", 80}}},
    {"searches", "searches run beside writers, failing gateways and changes of members", true,
     aim_searches,
     {{"search", 70}, {"key that stays open", 30}}},
    {"subscribers", "bursts of messages meet slow gateways and slow subscribers", true,
     aim_subscribers,
     {{"slow subscriber", 50}}},
    {"commits", "the other aims run in clusters that stage their commits", true, aim_commits,
     {{"staged commit", 80}}},
    {"commit-races", "staged commits and plain operations meet on few keys", true,
     aim_commit_races,
     {{"staged commit", 80}, {"conflict of a staged commit", 80}}},
    {"commit-doubts", "messages and members are lost while commits are staged", true,
     aim_commit_doubts,
     {{"staged commit", 80}, {"staged commit in doubt", 60}}},
    {"commit-power", "the power fails while commits are staged", true, aim_commit_power,
     {{"staged commit", 80}, {"return from disks", 50}}},
    {"commit-splits", "the group is split while commits are staged", true, aim_commit_splits,
     {{"staged commit", 80}, {"split of groups", 80}}},
    {"commit-parts",
     "commits are staged in several groups and workers, which move, are split and lose power",
     true, aim_commit_parts,
     {{"staged commit", 80}, {"fault during a commit", 70}}},
    {"commit-resplits", "a divided cluster is split again while commits are staged", true,
     aim_commit_resplits,
     {{"staged commit", 80}, {"split of groups", 80}}},
    {"hash-tags", "gateways write objects whose pages lie with their keys, also through a split",
     true, aim_hash_tags,
     {{"staged commit", 80}, {"written page", 50}}},
    {"commit-timers", "staged commits read and set times to live", true, aim_commit_timers,
     {{"staged commit", 80}, {"expired key", 70}}},
    {"commit-snapshots", "snapshots begin while commits are staged", true, aim_commit_snapshots,
     {{"staged commit", 80}, {"snapshot", 60}}},
    {"worker-commits", "staged commits span the workers of a node, whose queues are late", true,
     aim_worker_commits,
     {{"staged commit across workers", 70}}},
    {"worker-races", "plain operations race with commits that span workers", true,
     aim_worker_races,
     {{"staged commit across workers", 70}, {"conflict of a staged commit", 70}}},
    {"worker-power", "the power fails while commits span the journals of several workers", true,
     aim_worker_power,
     {{"staged commit across workers", 70}, {"return from disks", 50}}},
    {"worker-reads", "atomic reads span the workers of a node", true, aim_worker_reads,
     {{"atomic read", 35}}},
    {"worker-scans", "scans span the workers of a node", true, aim_worker_scans,
     {{"scan across workers", 70}}},
    {"worker-tags", "a cluster with workers is split into groups by hash tags", true,
     aim_worker_tags,
     {{"split of groups", 80}, {"several workers", 80}}},
    {"slow-disks", "one disk after another stalls, and no command may fail", true, aim_slow_disks,
     {{"stalled disk", 80}, {"staged commit", 80}}},
    {"full-disk", "members are replaced while one disk stays full", true, aim_full_disk,
     {{"full disk", 60}, {"new configuration", 70}}},
    {"busy-disks", "clients share a counter while each flush takes 10 ms", true, aim_busy_disks,
     {{"outbid proposal", 80}}},
    {"access-log", "recording gateways stop and crash while the store fills", true, aim_access_log,
     {{"logged access", 80}, {"failed gateway", 60}}},
    {"engines", "connections keep moving between the engines of a gateway", true, aim_engines,
     {{"moved connection", 70}}},
    {"five-commits", "commits are staged along three of five replicas", true, aim_five_commits,
     {{"staged commit among five", 80}}},
    {"five-races", "plain operations race with commits among five replicas", true, aim_five_races,
     {{"staged commit among five", 80}, {"conflict of a staged commit", 70}}},
    {"five-doubts", "replicas of a path of three are cut off or lost", true, aim_five_doubts,
     {{"staged commit among five", 80}, {"staged commit in doubt", 60}}},
    {"five-power", "the power fails during commits among five replicas", true, aim_five_power,
     {{"staged commit among five", 80}, {"return from disks", 50}}},
    {"cached-reads", "gateways read from their caches beside writes and changes of members", true,
     aim_cached_reads,
     {{"cached read", 80}, {"confirmed check", 20}}},
    {"five-reads", "checks ask three of five replicas", true, aim_five_reads,
     {{"atomic read", 35}}},
    {"chains", "chains of commits meet lost datagrams, rivals and failing gateways", true,
     aim_chains,
     {{"staged commit in a chain", 60}}},
    {"chain-doubts", "replicas are cut off or lost while they hold a chain", true,
     aim_chain_doubts,
     {{"staged commit in a chain", 60}, {"fault during a commit", 50}}},
    {"chain-power", "the power fails while replicas hold a chain", true, aim_chain_power,
     {{"staged commit in a chain", 60}, {"return from disks", 40}}},
    {"chain-races", "native clients use the keys of a gateway's chains", true, aim_chain_races,
     {{"staged commit in a chain", 50}}},
};
// clang-format on

const struct subject default_subjects[SUBJECTS_MAX] = {
    {"staged commit", 60}, {"three or five replicas", 70}, {"several workers", 60},
    {"disks", 60},         {"several gateways", 55},       {"forwarded command", 35},
};

const size_t aims_n = countof(aims);

const struct aim *aim_find(const char *name)
{
    for (size_t i = 0; i < aims_n; i++) {
        if (strcmp(aims[i].name, name) == 0) {
            return &aims[i];
        }
    }
    return NULL;
}

static bool can_draw(const struct aim *aim, enum level level)
{
    return aim != NULL && aim->draw != NULL && (level == LEVEL_REPLICA || !aim->needs_replicas);
}

/* Returns NULL for a run with ordinary draws alone. */
static const struct aim *choose_aim(struct prng *p, enum level level)
{
    const struct aim *aim = nullptr;

    if (level == LEVEL_REPLICA && prng_chance(p, 3, 4)) {
        return aim_find("deployed");
    }
    if (prng_chance(p, 1, level == LEVEL_REPLICA ? 2 : 10)) {
        while (!can_draw(aim, level)) {
            aim = &aims[prng_below(p, aims_n)];
        }
    }
    return aim;
}

/* The other aims have faults that outlast the healing, or judges that forbid any failure. */
static bool ends_without_minority(const struct aim *aim)
{
    static const char *const names[] = {"collection", "txns", "commits", "redis", "deployed"};

    for (size_t i = 0; i < countof(names); i++) {
        if (aim == aim_find(names[i])) {
            return true;
        }
    }
    return false;
}

bool aim_draw(struct swarm *s, struct prng *p, const struct run_spec *spec)
{
    const struct aim *aim = spec->aim;

    if (aim == NULL && !spec->collects && spec->groups == 0) {
        aim = choose_aim(p, spec->level);
    }
    if (can_draw(aim, spec->level)) {
        aim->draw(s, p, spec->level);
        if (s->durable) { /* The lock on a folder keeps a second process away from its journal. */
            s->clone = s->sleep = 0;
            s->evicts = false;
        }
        s->loses_minority = ends_without_minority(aim) && !s->redis.is_calm && !s->txn.contends &&
                            s->bad_disks == 0;
        /* RMW-26: in some runs the first successors of each put carry. */
        if (aim->needs_replicas && !s->upgrades && s->ttl_ms_max == 0 && spec->seed % 2 == 0) {
            s->limits.first_rmwc = UINT32_MAX - (uint32_t)(spec->seed % 3);
        }
    }
    return can_draw(aim, spec->level);
}
