package timed

import "github.com/subak-io/subak/internal/sim"

// distance selects the range of network delays between the nodes.
type distance uint8

const (
	sameRack    distance = iota // microseconds
	sameCountry                 // up to 10 ms
	apart                       // up to 140 ms, drawn independently for each link
	worldwide                   // the delays between cities around the world
)

// profile describes how an adversary behaves. A seed picks one value from each list.
type profile struct {
	name           string
	share          int // relative weight with which seeds choose this profile
	nodes          []int
	places         []distance
	extremePercent int // chance (%) of extreme clock rates, no guard interval, and events exactly at loan expiry
	// gap is the mean time between two faults and span the mean length of one, in ms.
	gap, span int64
	faults    faultWeights
}

func profiles() []profile {
	small := []int{3, 3, 4, 5, 5, 7}
	return []profile{
		{
			name: "storm", share: 12, nodes: []int{3, 4, 5, 7, 9, 12}, places: []distance{sameRack, sameCountry, apart, worldwide}, extremePercent: 20, gap: 300, span: 2500,
			faults: weights(40, Demand, Demand, Demand).and(10, Loss, Duplicates, Late, Jitter, Split, OneWay, Link, Flap, Deaf, Mute, Slow,
				Crash, DieInPublish, Pause, Stall, Drift, Wall, DiskFull, Burst, Freeze, Leave, Poison, Edit),
		},
		{
			// Lenders need their capacity back just as the loans expire. The faults cut busy
			// lenders off from their borrowers, in one direction or both.
			name: "edges", share: 12, nodes: small, places: []distance{sameRack}, extremePercent: 100, gap: 400, span: 4000,
			faults: weights(60, Demand).and(25, Deaf, Mute, OneWay, Split).and(10, Link, Pause, Stall, Drift, Burst, Late).and(4, Crash, DieInPublish, Edit),
		},
		{
			name: "restarts", share: 9, nodes: small, places: []distance{sameRack, sameCountry, apart}, extremePercent: 30, gap: 350, span: 1500,
			faults: weights(40, Demand).and(30, Crash, DieInPublish).and(10, Leave, Loss, Split, Deaf, Mute, DiskFull, Wall, Pause, Edit),
		},
		{
			name: "pauses", share: 9, nodes: small, places: []distance{sameRack, sameCountry}, extremePercent: 50, gap: 400, span: 3000,
			faults: weights(40, Demand).and(40, Pause, Stall).and(10, Slow, Drift, Burst, Loss, Crash, Deaf, Mute),
		},
		{
			// Rows arrive minutes late, duplicated or relayed.
			name: "stale", share: 9, nodes: small, places: []distance{sameCountry, apart}, extremePercent: 0, gap: 400, span: 5000,
			faults: weights(40, Demand).and(30, Late, Jitter, Duplicates).and(15, Link, Flap, OneWay, Split).and(10, Crash, Pause, Loss, Edit),
		},
		{
			name: "edits", share: 9, nodes: small, places: []distance{sameRack, sameCountry, apart}, extremePercent: 20, gap: 400, span: 1500,
			faults: weights(40, Demand).and(30, Edit).and(8, Crash, DieInPublish, Split, OneWay, Deaf, Mute, Loss, Pause, Late),
		},
		{
			name: "world", share: 2, nodes: []int{22}, places: []distance{worldwide}, extremePercent: 0, gap: 700, span: 4000,
			faults: weights(40, Demand).and(10, Loss, Split, Link, Flap, Deaf, Mute, Crash, Pause, Slow, Late, Edit),
		},
		{
			name: "many", share: 1, nodes: []int{30, 45, 60}, places: []distance{sameCountry, apart, worldwide}, extremePercent: 0, gap: 250, span: 1500,
			faults: weights(30, Demand).and(10, Loss, Split, Crash, Pause, Deaf, Late, Leave, Edit),
		},
	}
}

type faultWeights [faultKinds]int

func weights(each int, kinds ...FaultKind) faultWeights { return faultWeights{}.and(each, kinds...) }

func (w faultWeights) and(each int, kinds ...FaultKind) faultWeights {
	for _, k := range kinds {
		w[k] += each
	}
	return w
}

func chooseProfile(r *sim.Rand) *profile {
	all := profiles()
	shares := make([]int, len(all))
	for i, p := range all {
		shares[i] = p.share
	}
	return &all[r.Weighted(shares)]
}
