package nodes

import (
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// Plan describes one run: the cluster's configuration, and the sequence of faults and operator
// actions.
type Plan struct {
	Seed uint64
	history.Setup
	// SeedsByName sets gossip.seeds to one DNS name that resolves to the running nodes, instead of
	// a list of addresses.
	SeedsByName bool
	// MonthEndsIn is the time from the start of the run to the end of the calendar month. It
	// applies only to a [Cluster] that controls its clock.
	MonthEndsIn time.Duration
	// DefaultTiming keeps the product's own tick, term and remove_after, instead of shorter ones.
	DefaultTiming bool
	// Measured adds the budget that the step [Measure] floods.
	Measured bool
	// Lasts, unless it is zero, ends the run at the first step [Settle] after that time. The
	// clients then stop, and the operator reads everything once more.
	Lasts time.Duration
	Steps []Step
}

// Step is one action, and the time that passes before the next.
type Step struct {
	Action Action
	Nodes  history.Set
	To     history.Set // for Cut and Heal
	// Choice selects among the action's variants, such as the file to damage or the backup to use.
	Choice uint64
	// Rush starts a burst of requests just before the action, so that some are in progress during it.
	Rush bool
	Wait time.Duration
}

// Action is what a [Step] does.
type Action string

// The actions that a [Step] can perform.
const (
	Start           Action = "start"
	AwaitReady      Action = "wait until ready"
	Stop            Action = "stop"
	Kill            Action = "kill"
	ScaleIn         Action = "scale in"  // stop the nodes, and expect the cluster to settle without them
	ScaleOut        Action = "scale out" // start them again, with the disks that they left with
	Pause           Action = "pause"
	Resume          Action = "resume"
	Cut             Action = "cut"        // both directions between Nodes and To
	CutOut          Action = "cut from"   // only traffic from Nodes to To
	CutIn           Action = "cut toward" // only traffic from To to Nodes
	Heal            Action = "heal"
	DropPackets     Action = "lose packets"
	DropNone        Action = "lose no more packets"
	BackUp          Action = "back up the disks"
	FillDisk        Action = "fill the disk"
	FreeDisk        Action = "free the disk"
	HangDisk        Action = "hang the disk"
	ThawDisk        Action = "thaw the disk"
	Replace         Action = "replace" // kill the nodes, and start others with new names and addresses
	Move            Action = "change the address of"
	MoveBack        Action = "restore the first address of"
	BlockUDP        Action = "block UDP into"
	BlockTCP        Action = "block TCP into"
	Unblock         Action = "unblock"
	LoseDisk        Action = "lose the disk"
	OldDisk         Action = "put back an old disk"
	DamageDisk      Action = "damage the disk"
	SaveSnapshot    Action = "save a snapshot"
	RestoreSnapshot Action = "restore a snapshot"
	RotateKey       Action = "rotate the gossip key"
	FoundAgain      Action = "destroy the cluster, and found it again on"
	// Settle waits until all nodes are ready together, and then reads the counts, the exports, the bill
	// and the alarms.
	Settle Action = "settle"
	// Measure floods a budget at all members, of which Nodes are sick, and records what they admit.
	Measure Action = "measure the limit; sick:"
	// ExpectDiskAlarm and ExpectNetworkAlarm wait until the status of Nodes names that cause.
	ExpectDiskAlarm    Action = "expect the alarm disk at"
	ExpectNetworkAlarm Action = "expect the alarm network at"
)

func (p *Plan) String() string {
	var text strings.Builder
	roster := "listed"
	if p.Auto {
		roster = "auto"
	}
	fmt.Fprintf(&text, "seed %d: %d nodes, %s, without_majority: %s, disks: %t, seeds by name: %t, the month ends in %v, skew: %v\n",
		p.Seed, p.Nodes, roster, p.Mode, p.Disks, p.SeedsByName, p.MonthEndsIn, p.Skew)
	for _, s := range p.Steps {
		fmt.Fprintf(&text, "  %s", strings.TrimSpace(string(s.Action)+" "+s.Nodes.String()))
		if s.To != 0 {
			fmt.Fprintf(&text, " | %s", s.To)
		}
		if s.Rush {
			text.WriteString(" in a burst")
		}
		if s.Wait > 0 {
			fmt.Fprintf(&text, ", then %v", s.Wait)
		}
		text.WriteByte('\n')
	}
	return text.String()
}

// term returns the lease duration, gossip.term. It is short with "nodes: auto", where each join and
// leave takes several terms. With a fixed node list it is longer, because fewer gossip messages
// make a run cheaper.
func (p *Plan) term() time.Duration {
	if p.Auto {
		return time.Second
	}
	return 2 * time.Second
}

// config returns a node's configuration file, without the node's name, data directory, and gossip
// and admin addresses. $LISTENER and $LIMIT_API are placeholders for the addresses of its listener
// and its limit API.
func (p *Plan) config(keys []string, backend string, bootstrap bool) string {
	var text strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&text, format+"\n", args...) }
	switch {
	case p.Nodes == 1:
		add("cluster: {name: campaign, single: true}")
	case bootstrap && p.Mode == history.Refuse:
		add("cluster: {name: campaign, state: new}")
	default:
		add("cluster: {name: campaign}")
	}
	tick, term, removeAfter := p.term()/4, p.term(), 3*p.term()
	if p.DefaultTiming {
		tick, term, removeAfter = 200*time.Millisecond, 3*time.Second, 10*time.Second
	}
	add("gossip: {profile: lan, tick: %v, term: %v, keys: [%s]}", tick, term, strings.Join(keys, ", "))
	if p.Auto {
		add("nodes: auto")
	} else {
		add("nodes: [{name: %s}]", strings.ReplaceAll(p.All().String(), ",", "}, {name: "))
	}
	switch {
	case p.Mode != history.Refuse:
		add("membership: {remove_after: %v, without_majority: %s}", removeAfter, p.Mode)
	case p.Auto:
		add("membership: {remove_after: %v, founder: a}", removeAfter)
	}
	keyLimit := func(l history.Limit, unit, more string) {
		add("  - {name: %s, match: {path: /%[1]s}, per: {header: X-Key}, limit: %s%d/month%s}", l, unit, l.Amount(), more)
	}
	add("key_limits:")
	keyLimit(history.Plain, "", "")
	keyLimit(history.Large, "", "")
	keyLimit(history.Strict, "", ", strict: true")
	add("  - {name: sliding, match: {path: /sliding}, per: {header: X-Key}, limit: %d/%v, window: sliding, strict: true}", history.Sliding.Amount(), history.SlidingPeriod)
	keyLimit(history.Dollars, "$", "")
	keyLimit(history.Leased, "", "")
	add("  - {name: %s, limit: %d/month}", history.Called, history.Called.Amount())
	add("  - {name: %s, limit: %d/month}", history.Held, history.Held.Amount())
	add("  - {name: %s, match: {path: /%[1]s}, per: {header: X-Key}, concurrent: %d}", history.Slots, history.Slots.Amount())
	add("  - {name: %s, match: {path: /%[1]s}, per: {header: X-Key}, limit: %d/3s, count_status: [401], ban: 48h}", history.Login, history.Login.Amount())
	add("prices: {models: {%s: {input: 0, output: %d}, %s: {input: 0, output: %[2]d}}}", model, 1_000_000/tokensPerDollar, batchModel)
	add(`limit_api: {listen: "$LIMIT_API"}`)
	add(`budgets:
  - {name: rate, limit: %d/s, burst: 1s}
  - {name: allowance, limit: 100000/s, allowances: [%d/month]}
  - {name: tokens, limit: 1G tokens/s}`, history.RatePerSecond, history.Allowance.Amount())
	if p.Measured {
		add("  - {name: flood, limit: %d/s, burst: 1s}", floodLimit)
	}
	add(`listeners:
  - name: web
    listen: "$LISTENER"
    backends: [{url: %q}]
    on_unknown: allow
    rules:
      - {match: {path: /rate}, budget: rate}
      - {match: {path: /allowance}, budget: allowance}`, backend)
	if p.Measured {
		add("      - {match: {path: /flood}, budget: flood}")
	}
	add("      - {match: {path: /dollars}, budget: tokens, charges: [{budget: tokens, measure: llm-tokens}]}")
	add("      - {match: {path: /v1/*}, budget: tokens, charges: [{budget: tokens, measure: llm-tokens}]}")
	return text.String()
}
