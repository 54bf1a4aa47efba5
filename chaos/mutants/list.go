package main

import "strings"

// Mutant is the product with one rule of the protocol switched off.
type Mutant struct {
	// Name is the name of the disabled rule, or rule/variant. The //mutant: marker comments in the
	// source refer to it.
	Name string
	// Change says in one line what the mutant does differently.
	Change string
	// Adversary is the simulation or test suite that must catch the mutant.
	Adversary Adversary
}

func (m *Mutant) rule() string {
	rule, _, _ := strings.Cut(m.Name, "/")
	return rule
}

// Adversary describes how a mutant is caught: by the simulator, or by the tests of its rule in a
// package.
type Adversary struct {
	// Args are the arguments of the simulator, which runs in the module's root.
	Args  string
	Seeds int // maximum number of seeds
	// MinSeeds is the minimum number of seeds for the control run without a mutant. It is set for
	// adversaries whose seeds are cheap.
	MinSeeds int
	// Twice runs every seed twice and requires identical traces, to check determinism.
	Twice bool

	// Tests is the package whose tests must catch the mutant, or empty if the simulator must. The
	// simulator supports only fixed node lists, so the rules of automatic membership, cluster
	// lineages and allowances are checked by tests.
	Tests string
}

// String returns the adversary as the table shows it.
func (a Adversary) String() string { return a.Args + a.Tests }

// Mutants returns all mutants, in the order of the rules in docs/internals/protocol.md.
func Mutants() []Mutant {
	search := func(mode, profile string, seeds int) Adversary {
		return Adversary{Args: strings.TrimSuffix("--mode="+mode+" --profile="+profile, " --profile="), Seeds: seeds, MinSeeds: 100}
	}
	votes := func(seeds int) Adversary { return Adversary{Args: "--takeover", Seeds: seeds} }
	outage := func(seeds int) Adversary { return search("plain", "outage", seeds) }
	outageWithVotes := Adversary{Args: "--takeover --mode=plain --profile=outage", Seeds: 2000}
	timed := Adversary{Args: "--adversary=timed --mode=plain", Seeds: 40}
	fetching := Adversary{Args: "--adversary=fetching --mode=plain", Seeds: 40}
	churn, lineages := Adversary{Tests: "chaos/churn"}, Adversary{Tests: "chaos/mixed"}
	amounts := Adversary{Tests: "internal/core/allowance"}
	sharedBucket := Adversary{Tests: "internal/sharedbucket"}
	keys := Adversary{Tests: "chaos/keylimits"}
	return []Mutant{
		{"unique-incarnation", "every incarnation has the same number", search("all", "", 4000)},
		{"newest-row", "rows are applied in the order of arrival", search("all", "", 500)},
		{"save-first", "every fourth write of the state is lost", search("fast-quarantine", "plots", 1000)},
		{"lower-first", "the limiter follows a row one cycle late", timed},
		{"own-base-only", "borrowed capacity is lent again", search("all", "", 500)},
		{"same-incarnation", "a loan to a previous incarnation is used", search("all", "", 2000)},
		{"term-from-send", "the term starts at the borrower's newest row", search("all", "", 500)},
		{"term-from-send/late-clock", "the clock is read half a second after the send", search("all", "", 500)},
		{"term-from-receipt", "a renewal does not extend the lender's expiry", search("all", "", 500)},
		{"shorter-term", "the borrower uses its own term", search("all", "", 500)},
		{"drift-margin", "the lender allows for no drift", search("all", "", 500)},
		{"count-in-flight", "the lender counts only its newest row", search("all", "", 500)},
		{"count-in-flight/ack", "any acknowledgement frees all rows but the newest", search("all", "", 500)},
		{"count-each-incarnation", "loans to two incarnations of a node are counted once", search("plain", "ghosts", 1000)},
		{"count-each-incarnation/ack", "a new incarnation acknowledges for the previous one", search("plain", "ghosts", 1000)},
		{"release", "the lender applies a release to later rows too", search("all", "", 500)},
		{"release/unrecorded", "the borrower does not record its own release", search("all", "", 500)},
		{"self-expiry", "the limiter ignores the end of a step", timed},
		{"self-expiry/on-ticks", "only the control loop ends loans", timed},
		{"suspend-clock", "the lease clock stops during a pause", search("all", "", 500)},
		{"no-fresh-burst", "a change of share fills the buckets", timed},
		{"one-first-request", "a restart admits another initial request", Adversary{Tests: "chaos/scenarios"}},
		{"grant-once", "a requester credits every duplicate of a token transfer", sharedBucket},
		{"grant-exact", "a donor grants 1 % more than it has withdrawn", fetching},
		{"grant-exact/deposit", "a requester deposits 1 % more than it was granted", fetching},
		{"shrink-first", "a lender keeps using the bucket capacity that it has lent", sharedBucket},
		{"capacity-expires", "only the control loop expires borrowed bucket capacity", sharedBucket},
		{"grant-expires", "only the control loop checks whether a grant has expired", sharedBucket},
		{"own-capacity-only", "a donor grants more tokens than it has capacity to withhold", sharedBucket},
		{"capacity-settles", "a restarted node uses its capacity at once", sharedBucket},
		{"capacity-with-rate", "a lender keeps the bucket of a loan to an older node", Adversary{Tests: "chaos/serving"}},
		{"quota-depth", "a proxy stores a whole burst although its node keeps its bucket", fetching},
		{"full-once", "a restart fills a shared bucket", Adversary{Tests: "chaos/scenarios"}},
		{"scaled-burst", "each bucket is sized for five nodes", timed},
		{"fallback-waits", "the watchdog uses the ceiling a term early", search("all", "", 500)},
		{"deterministic", "the settlement visits lenders in random order",
			Adversary{Args: "--mode=plain", Seeds: 300, MinSeeds: 100, Twice: true}},
		{"deterministic/floats", "spare capacity is shared in floating point", timed},
		{"quarantine", "a restart has no quarantine", search("all", "", 500)},
		{"quarantine/own-term", "the quarantine ignores the previous incarnation's term", search("plain", "bounces", 4000)},
		{"short-quarantine", "borrowers that left the roster are not waited for", search("plain", "moved-out", 500)},
		{"proof", "a node with persisted state needs no witness", search("plain", "plots", 1000)},
		{"proof/no-state", "a node without persisted state trusts its configuration file", search("all", "", 500)},
		{"witness-quorum", "one witness is enough", search("plain", "lone-witness", 500)},
		{"witness-quorum/outsider", "nodes outside the roster count as witnesses", search("plain", "plots", 3000)},
		{"witness-has-state", "nodes without persisted state count as witnesses", search("plain", "oblivion", 500)},
		{"witness-has-state/none-needed", "nodes without persisted state resume without any witness", search("all", "", 500)},
		{"no-carry-over", "an unconfirmed incarnation keeps its ceiling in a new epoch", search("plain", "plots", 1000)},
		{"no-carry-over/stored", "the stored ceiling counts under an inactive epoch", search("plain", "outside-word", 500)},
		{"no-carry-over/pair", "a member of a pair keeps its ceiling although a larger roster may replace the pair", outage(5000)},
		{"lost-witness", "an unconfirmed node acknowledges a forced removal", search("forced-removal", "", 500)},
		{"lost-witness/unforced", "an unconfirmed node acknowledges any other change", search("forced-removal", "lost-witnesses", 5000)},
		{"replaced-witness", "a witness still counts after it has restarted", search("forced-removal", "", 2000)},
		{"former-roster", "only the new roster must confirm a restart", search("forced-removal", "lost-witnesses", 3000)},
		{"pair-alone", "a member of a roster of any size needs no witnesses after a wait", search("all", "", 4000)},
		{"quick-restart", "every restart counts as a quick one", search("plain", "plots", 1000)},
		{"quick-restart/unproved", "a quick restart continues an incarnation that had no base", outage(5000)},
		{"raise-last", "a higher base is used as soon as its epoch is adopted", search("all", "", 500)},
		{"own-fraction", "a node takes its fraction from the newest epoch alone", outage(2000)},
		{"own-fraction/withheld", "a restarted node scales its ceilings before it may resume them", outage(5000)},
		{"own-fraction/soft", "the soft part of a ceiling needs no votes", outageWithVotes},
		{"recall-before-ack", "a node acknowledges while too much is lent", search("all", "", 500)},
		{"recall-before-ack/quarantine", "a node acknowledges in quarantine", search("plain", "plots", 3000)},
		{"exact-epoch", "the acknowledgement of a later epoch counts", search("plain", "trial", 500)},
		{"exact-epoch/hash", "the acknowledgement of a sibling epoch counts", search("all", "", 500)},
		{"wait-set", "the wait sets of peers are ignored", search("plain", "plots", 1000)},
		{"stale-ack", "the acknowledgement of a previous incarnation counts", search("plain", "stale-ack", 500)},
		{"active-parent", "an inactive epoch can be edited", search("plain", "chained-edits", 500)},
		{"rival-change", "a rival change is activated like any other",
			Adversary{Args: "--mode=forced-removal --seed=428112 --schedule=chaos/schedule/testdata/rival-change.txt", Seeds: 1}},
		{"force-waits", "a forced removal takes effect at once", search("plain", "plots", 500)},
		{"force-one-incarnation", "a forced removal covers later incarnations too", search("plain", "plots", 1000)},
		{"force-by-member", "any node may force others out during a change", search("plain", "sole-heir", 500)},
		{"lower-stays", "the winner of two concurrent changes undoes a lowered limit", Adversary{Tests: "internal/model/epoch"}},
		{"steady", "a node that has adopted a forced removal counts as steady", outage(2000)},
		{"steady/parent", "a node that has missed an activation counts as steady", outage(2000)},
		{"steady-witnesses", "a restart during a change resumes its ceilings without steady witnesses", outage(2000)},
		{"steady-witnesses/any", "a witness that is not steady counts", outage(2000)},
		{"resume-with-votes", "a restart during a change needs no takeover votes", outageWithVotes},
		{"resume-with-votes/adopted", "a restart before a change needs no takeover votes", outageWithVotes},
		{"resume-with-votes/retuned", "a restart assumes that a change keeps the takeover settings", outageWithVotes},
		{"resume-with-votes/resized", "a restart assumes that a change of the bases keeps the percentage", Adversary{Tests: "allocator/ledger"}},
		{"added-by-majority", "one member fewer than a majority opens an added budget", outage(2000)},
		{"added-by-majority/any", "a member that does not support an added budget counts", outage(2000)},
		{"added-only-falls", "an added budget is supported although a base has risen", outage(2000)},
		{"added-only-falls/dropped", "a budget that was removed and listed again counts as added", outage(2000)},
		{"soft-part-expires", "only the control loop expires the soft part and taken-over capacity", votes(1500)},
		{"loan-within-tenure", "every loan lasts a full term, even beyond the lender's tenure", votes(1500)},
		{"vote-gap", "a node is voted gone as soon as its rows stop arriving", votes(1500)},
		{"vote-gap/alive", "a node is voted alive as soon as its rows arrive again", votes(1500)},
		{"vote-from-send", "a vote's term starts when it arrives", votes(1500)},
		{"majority", "half of the votes are enough", votes(1500)},
		{"portions", "an absent node's base is divided among only the reachable nodes", votes(1500)},
		{"portions/no-tenure", "a node that is not voted alive takes over capacity", votes(1500)},
		{"votes-saved", "a restart loses the list of nodes that were voted gone", votes(1500)},
		{"votes-saved/no-state", "a node without persisted state votes immediately", votes(1500)},
		{"votes-saved/twice", "a second restart trusts an incomplete list of votes", votes(1500)},
		{"both-rosters", "a new epoch's votes count only once it is active", votes(1500)},
		{"both-rosters/loans", "a node acknowledges while loans outlast its new tenure", votes(4000)},
		{"handover", "a node hands over its base with loans outstanding", votes(1500)},
		{"handover/quarantine", "a node hands over in quarantine", votes(1500)},
		{"handover-ends", "the next incarnation uses the hard part of its base immediately", votes(1500)},
		{"handover-ends/old-row", "a handover that was sent to the voter's previous incarnation counts", votes(4000)},
		{"membership-lease", "fewer than half of the roster renew a lease", churn},
		{"membership-lease/arrival", "a lease starts when an acknowledgement is read", churn},
		{"lease-expires", "only the control loop ends a lease", churn},
		{"lease-expires/watchdog", "the watchdog ignores the lease", churn},
		{"lease-is-final", "an incarnation whose lease has expired gets a new lease", churn},
		{"silence-proved", "members that still receive a node's rows count toward its removal", churn},
		{"silence-proved/early", "a node is removed after half of remove_after", churn},
		{"silence-majority", "one member declares an incarnation dead", churn},
		{"silence-majority/half", "half of the roster declares an incarnation dead", churn},
		{"every-roster", "the old roster alone declares an incarnation dead", churn},
		{"every-roster/lease", "the new roster alone renews a lease", churn},
		{"fresh-lineage", "every founding has the same nonce", lineages},
		{"founder-waits", "a founder does not look for a cluster", lineages},
		{"one-yields", "lineages that meet ignore each other", lineages},
		{"stop-first", "a regroup leader does not wait for its peers' pledges to stop", lineages},
		{"stop-first/runs-on", "a process pledges without stopping", lineages},
		{"whole-list", "a subset of the listed nodes regroups", lineages},
		{"counts-follow", "a process does not carry its counts into a new lineage", lineages},
		{"counts-follow/group", "a leader ignores its group's counts", lineages},
		{"witness-all", "a group ignores the pods outside it", lineages},
		{"witness-swap", "a leader ignores that its swap has failed", lineages},
		{"witness-disk", "a process trusts the lineage on its disk", lineages},
		{"amount-rises-last", "an allowance rises as soon as its epoch is adopted", amounts},
		{"vote-names-incarnations", "a copy of the counts for a previous incarnation counts as a vote", amounts},
		{"invalidate-file-first", "a node whose save failed continues with its outdated file in place", amounts},
		{"invalidate-file-first/alone", "a node without peers continues after a failed save", amounts},
		{"tables-before-removal", "a node requests its removal before all members have its counts", amounts},
		{"tables-before-removal/rises", "a majority confirms a claim of a node that withdraws", amounts},
		{"compaction-agreed", "a node compacts old claims without its peers' agreement", amounts},
		{"count-once", "inherited claims do not record their lineage", amounts},
		{"restore-by-origin", "a snapshot names its counts by the lineage alone", amounts},
		{"count-follows-calendar", "a new calendar counts from 0", amounts},
		{"calendar-changes-last", "a calendar counts as soon as its epoch is adopted", amounts},
		{"process-once", "a duplicate packet is processed again", keys},
		{"retry-where-reachable", "a node that receives no packets retries a request at one peer after another", keys},
		{"window-by-calendar", "a late copy of last month's count applies in this month", keys},
		{"fresh-shards", "both sides of a regroup increment the same strict shard", keys},
		{"recall-first", "an owner refuses while other nodes hold tokens", keys},
		{"recall-first/inherited", "a new owner recalls only the tokens that it has lent itself", keys},
		{"report-unspent", "an owner treats all lent tokens as unspent", keys},
		{"write-off", "the tokens of a node that is gone stay spent", keys},
		{"write-off/undo", "tokens that were written off are credited a second time", keys},
		{"return-again", "tokens are returned only once, even to a dead owner", keys},
		{"return-again/copy", "an owner acknowledges returned tokens before it replicates them", keys},
		{"bill-spent", "an owner counts the leased tokens of a monthly limit in advance", keys},
		{"bill-spent/withhold", "an owner grants the tokens that it has leased a second time", keys},
		{"adjust-once", "adjustments are dropped when their receiver is declared dead", keys},
		{"refund-own-shard", "a refund goes beside the shard that was charged, whichever node records it", keys},
		{"last-seen", "an owner's last response stays cached after its window has ended", keys},
		{"optimistic-fraction", "every node admits the entire remainder before the owner responds", keys},
		{"optimistic-fraction/cache", "a distant node does not cache that a key is exhausted", keys},
		{"measure-first", "one slow first round trip marks an owner as distant", keys},
		{"flood-counts-locally", "every key of a flood is tracked and sent to its owner", keys},
		{"tokens-expire", "tokens are spent however late they arrive", keys},
		{"carry-debt", "usage beyond a window's limit is discarded", keys},
		{"copy-changes", "an owner does not replicate its changes", keys},
		{"spread-spent", "only the owner and the replica learn that a quota is spent", keys},
		{"spread-spent/again", "a node that was away never learns of the quotas spent meanwhile", keys},
		{"spread-spent/bounded", "copies of spent quotas fill the table", keys},
		{"spread-spent/refunds", "copies of a spent quota miss later refunds", keys},
		{"spread-spent/reset", "copies of a spent quota outlast its reset", keys},
		{"transfer-shards", "a new owner or replica receives no counts", keys},
		{"own-shard", "every owner increments the same counter shard", keys},
		{"pass-right", "a former owner transfers no write rights", keys},
		{"pass-right/keeps", "a former owner keeps the write rights that it transfers", keys},
		{"minority-fraction", "a minority does not record the units that it has spent", keys},
		{"minority-fraction/ends", "a minority's usage counts against the next minority", keys},
		{"no-spare-for-debts", "a request that settles a debt borrows spare tokens", keys},
		{"no-spare-for-debts/estimates", "estimated costs borrow from a near owner", keys},
		{"class-leaves-reserve", "a flooded class borrows all stored tokens of the other classes", keys},
		{"class-calm-is-local", "every request of a calm class waits for the owner", keys},
		{"class-credit", "an owner grants no credit for the rest of a page", keys},
		{"class-credit/bounded", "every node gets credit for most of the burst", keys},
		{"class-credit/replica", "a node waits for an owner behind a full link", keys},
		{"class-announced", "an owner does not announce an overload", keys},
		{"class-repays", "a class is calm again before it has repaid its debt", keys},
		{"class-repays/alone", "one class's debt blocks the reserves of the others", keys},
		{"class-challenge-is-free", "a challenged request floods its class", keys},
		{"class-queues-a-page", "any number of requests may queue", keys},
		{"class-waits-bounded", "every request of a flood waits for the owner", keys},
		{"keep-spent", "a full table evicts any key, even an exhausted one", keys},
		{"majority-records", "an owner grants strict tokens without a majority", keys},
		{"number-once", "a round continues although a voter has seen its numbers", keys},
		{"number-once/sum", "a round ignores the key's other counter shards", keys},
		{"number-once/restore", "a round continues although a snapshot has its numbers", keys},
		{"outvote-conflict", "a round fails when a voter already has the round's own claim", keys},
		{"outvote-conflict/start", "a starting voter sends its counts to all peers at once", keys},
		{"catch-up-first", "a node that has lost its state has a full vote", keys},
		{"catch-up-first/roster", "a new roster counts without the old one", keys},
		{"catch-up-first/leaver", "a removed node stops before the others have its counts", keys},
		{"voter-returns", "a returning voter is not sent the counts that it missed", keys},
		{"outlive-period", "a voter stops waiting after 70 s, whatever the period", keys},
		{"outlive-period/vote", "a vote counts after 70 s, whatever the period", keys},
		{"stop-marker", "a clean stop loses the vote", keys},
		{"stop-marker/caught-up", "a node that has not caught up leaves a marker", keys},
		{"stop-marker/stale", "a stop marker from a backup is trusted", keys},
		{"stop-marker/peers", "a clean stop does not save the peers' incarnations", keys},
		{"new-lineage-votes", "a new lineage waits for the voters of the old one", keys},
		{"relay-around-cut", "key packets always go directly", Adversary{Tests: "gossip"}},
		{"relay-around-cut/one-way", "a node that still receives from its peer seeks no relay", Adversary{Tests: "gossip"}},
		{"relay-around-cut/failover", "a relay that has failed is kept", Adversary{Tests: "gossip"}},
		{"relay-around-cut/heal", "a relay is kept after the link has healed", Adversary{Tests: "gossip"}},
		{"limit-rises-last", "a key limit rises as soon as its epoch is adopted", Adversary{Tests: "enforce/limit/keylimit"}},
		{"later-wins", "the override that arrives last wins", Adversary{Tests: "internal/keylimit/overrides"}},
		{"save-after-departure", "the remaining members save only periodically", Adversary{Tests: "internal/node/keylimits"}},
		{"confirm-before-secret", "members that have all lost their state count from zero", Adversary{Tests: "internal/node/keylimits"}},
		{"merge-is-reported", "clusters with strict counts merge without an alarm", Adversary{Tests: "internal/node/keylimits"}},
		{"await-group", "the founder of a lineage votes without the counts of its group", Adversary{Tests: "internal/node/keylimits"}},
		{"keep-secrets", "a node keeps only the current secret", Adversary{Tests: "internal/node/keylimits"}},
		{"counts-add-up", "a key has its entire limit under each secret", Adversary{Tests: "internal/node/keylimits"}},
		{"later-across-secrets", "the override under the current secret wins", Adversary{Tests: "internal/node/keylimits"}},
		{"live-secret-stays", "the oldest secret with state becomes the current one", Adversary{Tests: "internal/node/keylimits"}},
		{"reset-ends-empty", "a reset ends after a fixed time", Adversary{Tests: "internal/node/keyadmin"}},
		{"copy-holds", "holds are not replicated", keys},
		{"hold-version", "the copy of a hold that arrives last wins", keys},
		{"hold-version/creator", "any node reuses the shard of a closed hold", keys},
		{"late-grant", "a grant that arrives too late is kept", keys},
		{"settle-once", "a closed hold is refunded again", keys},
		{"correct-once", "a repeated correction counts again", keys},
		{"settle-once/strict", "any owner refunds held strict tokens", keys},
		{"held-not-spent", "open holds count as spent", keys},
		{"held-not-spent/cache", "a refusal that holds cause is cached", keys},
		{"ban-on-failures", "requests without a status lead to a ban", Adversary{Tests: "internal/keylimit"}},
		{"ban-once", "each refusal starts the ban again", keys},
		{"reset-stays", "a shard is merged despite its tombstone", keys},
		{"reset-stays/delete", "a tombstone leaves an existing shard", keys},
		{"refund-once", "the ID of a refund is ignored", keys},
		{"save-again", "a save reads each node once", Adversary{Tests: "internal/cluster/snapshot"}},
		{"restore-again", "a restore ignores a change of owners", Adversary{Tests: "internal/cluster/snapshot"}},
		{"restore-leaves-gap", "a restore reports no loss", Adversary{Tests: "internal/cluster/snapshot"}},
		{"witness-final", "the snapshot at the witness always counts as final", Adversary{Tests: "internal/cluster/snapshot"}},
		{"witness-merge", "a regular save overwrites what another node has written", Adversary{Tests: "internal/cluster/snapshot"}},
		{"old-overrides", "a snapshot of any age is restored", Adversary{Tests: "internal/cluster/snapshot"}},
	}
}
