package audit

import (
	"math/rand/v2"
	"slices"
)

// Parameters of the retry experiment. All clients share one fixed-window limiter, and each client
// has enough work to exhaust it alone.
const (
	sharedRate    = 10
	maxPending    = 10 // per client
	retryDeadline = 20 * second
	firstBackoff  = 100
	lastBackoff   = 10 * second
	hastyPause    = 10
	retryStep     = 5
)

type pending struct{ began, due, backoff int }

// retries returns the throughput of a client that backs off with full jitter, and of a competing
// client that retries immediately.
func retries(seed uint64, politeClients int) (polite, hasty float64) {
	const runs, seconds = 12, 120
	r := rand.New(rand.NewPCG(seed, 0))
	for range runs {
		p, h := compete(r, fixedWindow(sharedRate), politeClients, seconds)
		polite, hasty = polite+p, hasty+h
	}
	return polite / (runs * seconds) / float64(politeClients), hasty / (runs * seconds)
}

// compete simulates one run, and returns the number of calls served to the clients that back off
// and to the client that does not.
func compete(r *rand.Rand, admit limiter, politeClients, seconds int) (polite, hasty float64) {
	calls := make([][]*pending, 1+politeClients) // by client; client 0 retries without backoff
	order := r.Perm(len(calls))
	for now := 0; now < seconds*second; now += retryStep {
		r.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		for _, client := range order {
			if len(calls[client]) < maxPending && r.IntN(second) < sharedRate*retryStep {
				calls[client] = append(calls[client], &pending{now, now, firstBackoff})
			}
			calls[client] = slices.DeleteFunc(calls[client], func(c *pending) (ended bool) {
				if expired := now-c.began > retryDeadline; expired || c.due > now {
					return expired
				}
				switch ended = admit(now); {
				case ended && client == 0:
					hasty++
				case ended:
					polite++
				case client == 0:
					c.due = now + hastyPause + retryStep*r.IntN(2) // jitter avoids synchronizing with the limiter's window
				default:
					c.backoff = min(2*c.backoff, lastBackoff)
					c.due = now + r.IntN(c.backoff)
				}
				return ended
			})
		}
	}
	return polite, hasty
}
