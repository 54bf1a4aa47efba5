package audit

import (
	"math/rand/v2"
	"slices"
)

const (
	queueCount  = 128
	queueLength = 20
)

func byKey(_ *rand.Rand, _, key int) []int { return []int{key} }

func byTenant(_ *rand.Rand, tenant, _ int) []int { return []int{tenant} }

func shuffled(r *rand.Rand, _, _ int) []int { return r.Perm(queueCount)[:8] }

// fairQueues returns the attacker's throughput at a server that serves its queues round-robin. deal
// assigns each key a set of queues, of which a request joins the shortest. The result is the mean
// over several random assignments.
func fairQueues(seed uint64, keys int, deal func(r *rand.Rand, tenant, key int) []int) float64 {
	const deals, warm, seconds = 10, 20, 20
	r, served := rand.New(rand.NewPCG(seed, 0)), 0
	for range deals {
		hands := make([][]int, keys+textbookTenants-1) // queues by key; the attacker's keys come first
		for key := range hands {
			hands[key] = deal(r, max(0, key-keys+1), key)
		}
		var queues [queueCount][]int
		turn := 0
		for slot := range (warm + seconds) * serverRate {
			const offered = attackerRate + (textbookTenants-1)*honestRate
			for range (slot+1)*offered/serverRate - slot*offered/serverRate {
				key := r.IntN(keys)
				if r.IntN(offered) >= attackerRate {
					key = keys + r.IntN(textbookTenants-1)
				}
				q := slices.MinFunc(hands[key], func(a, b int) int { return len(queues[a]) - len(queues[b]) })
				if len(queues[q]) < queueLength {
					queues[q] = append(queues[q], key)
				}
			}
			for len(queues[turn]) == 0 {
				turn = (turn + 1) % queueCount
			}
			if queues[turn][0] < keys && slot >= warm*serverRate {
				served++
			}
			queues[turn] = queues[turn][1:]
			turn = (turn + 1) % queueCount
		}
	}
	return float64(served) / (deals * seconds)
}

type call struct {
	tenant             int
	urgent, saysUrgent bool
}

func declared(c call) bool { return c.saysUrgent }

func classified(c call) bool { return c.urgent }

// priorities returns the first tenant's throughput under strict priority, and the total value of
// the calls served per second. A fifth of the calls are urgent, and worth ten normal calls each.
// The first liars tenants mark all of their calls as urgent.
func priorities(seed uint64, liars int, first func(call) bool) (rate, welfare float64) {
	const seconds = 500
	r := rand.New(rand.NewPCG(seed, 0))
	for range seconds {
		var high, low []call
		for _, i := range r.Perm(textbookTenants * honestRate) {
			c := call{tenant: i / honestRate, urgent: i%5 == 0}
			c.saysUrgent = c.urgent || c.tenant < liars
			if first(c) {
				high = append(high, c)
			} else {
				low = append(low, c)
			}
		}
		for _, c := range slices.Concat(high, low)[:serverRate] {
			if c.tenant == 0 {
				rate++
			}
			welfare++
			if c.urgent {
				welfare += 9
			}
		}
	}
	return rate / seconds, welfare / seconds
}
