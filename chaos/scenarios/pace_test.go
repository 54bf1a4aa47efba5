package scenarios

import (
	"flag"
	"time"

	"github.com/subak-io/subak/enforce"
)

var periods = flag.Int("periods", 3, "how many minutes or hours the tests of slow budgets run")

// servedIn runs for d and returns the number of the clients' requests that were served in that
// time.
func (w *world) servedIn(d time.Duration, clients []*client) (sum int) {
	w.sync()
	w.Run(d)
	w.check()
	for _, c := range clients {
		sum, c.served = sum+c.served, 0
	}
	return sum
}

// ask starts clients at the given number of nodes. perClass is the total number of requests per
// period for each class.
func (w *world) ask(nodes int, period time.Duration, perClass ...float64) (clients []*client) {
	for _, h := range w.hosts[:nodes] {
		for k, n := range perClass {
			if n > 0 {
				clients = append(clients, h.send(n/float64(nodes)/period.Seconds(), enforce.Request{Class: k}))
			}
		}
	}
	return clients
}
