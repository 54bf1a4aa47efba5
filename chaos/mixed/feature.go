package mixed

import (
	"math/bits"
	"slices"
)

// feature is a setting, fault or state that can be in effect at some time during a run.
type feature uint8

// The comment on each feature gives the condition under which it counts as in effect.
const (
	list      feature = iota // a process runs with a fixed list of nodes
	auto                     // a process runs with nodes: auto
	refuse                   // without_majority is refuse, and a process reaches at most half of its roster
	regroup                  // a cluster is running that a group of nodes founded without a witness
	witness                  // a cluster is running that a group of nodes founded through the witness
	allDisks                 // a process runs, and all machines have disks
	noDisks                  // a process runs, and no machine has a disk
	someDisks                // a process runs, and some machines have disks
	lostDisk                 // a process whose disk was lost does not serve yet
	// keptFlags is in effect if a node was restarted with --bootstrap still set, while that node
	// looks for an existing cluster or while a cluster that it founded is running.
	keptFlags
	refounded  // a cluster is running that the operator created by bootstrapping again
	merge      // a process has left its cluster lineage to join another, and does not serve yet
	takeover   // a node uses part of an absent node's base share
	allowances // a request is paid from an allowance
	namedLimit // a request is admitted under a tenant's limit
	canary     // a canary node runs the configuration that is on trial
	quota      // a proxy has a quota
	fullDisk   // a save fails
	crash      // within remove_after of a crash
	stop       // a process is stopping as planned
	rolling    // a rolling deploy is under way
	zero       // from a scale to zero until all replacements serve
	partition  // two processes are cut off from each other
	loss       // packets are lost and late
	pause      // a process is paused
	drift      // clocks are off by as much as the protocol allows
	features
)

func (f feature) String() string {
	return [features]string{
		"list", "auto", "refuse", "regroup", "witness", "all disks", "no disks", "some disks", "lost disk",
		"founder's flags", "repeated first start", "merge", "takeover", "allowance", "named limit", "canary", "quota", "full disk",
		"crash", "planned stop", "rolling deploy", "scale to zero", "partition", "loss", "pause", "drift",
	}[f]
}

// set is a set of features.
type set uint32

func (s *set) add(f feature, on bool) {
	if on {
		*s |= 1 << f
	}
}

func (s set) has(f feature) bool { return s>>f&1 == 1 }

// canMeet reports whether two features can be in effect at once.
func canMeet(a, b feature) bool {
	for _, exclusive := range [][]feature{
		{list, auto},
		{refuse, regroup, witness},
		{allDisks, noDisks, someDisks},
		{noDisks, lostDisk},
		{noDisks, fullDisk},
		// Only a cluster with "nodes: auto" has a founder (one node started with --bootstrap), and
		// a cluster with a witness needs none.
		{list, keptFlags},
		{witness, keptFlags},
		// Two separately bootstrapped clusters cannot run at once with a fixed node list, or with
		// Kubernetes as the witness, so there is nothing to merge.
		{list, merge},
		{witness, merge},
		// The operator bootstraps the cluster again only if the nodes cannot found a new one by
		// themselves.
		{refounded, regroup, witness},
	} {
		if slices.Contains(exclusive, a) && slices.Contains(exclusive, b) {
			return false
		}
	}
	return true
}

// pairCoverage records, for each feature, the features that were in effect at the same time.
type pairCoverage [features]set

func (m *pairCoverage) note(now set) {
	for rest := uint32(now); rest != 0; rest &= rest - 1 {
		m[bits.TrailingZeros32(rest)] |= now
	}
}

// pairs yields each pair of features once, in a fixed order.
func pairs(yield func(a, b feature) bool) {
	for a := range features {
		for b := range a {
			if !yield(a, b) {
				return
			}
		}
	}
}
