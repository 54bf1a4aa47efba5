package nodes

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

const (
	gossipPort = 7946
	// latency is a datagram's shortest time in transit.
	latency = 300 * time.Microsecond
)

// network connects the machines. Modify its fields within Change.
type network struct {
	*memnet.Network
	cut   map[[2]string]bool // by the gossip addresses of sender and receiver
	loss  int                // percent of the datagrams
	delay time.Duration      // added to each datagram's time in transit

	noUDP, noTCP map[string]bool // by the gossip address of the receiver
	// first maps the later addresses of a machine to its first one, which the other maps use.
	first map[string]string
}

func newNetwork(seed uint64) *network {
	n := &network{Network: memnet.New(seed), cut: map[[2]string]bool{}, noUDP: map[string]bool{}, noTCP: map[string]bool{}, first: map[string]string{}}
	n.SetLinks(func(from, to string) memnet.Link {
		from, to = cmp.Or(n.first[from], from), cmp.Or(n.first[to], to)
		return memnet.Link{
			Delay: latency + n.delay, Jitter: latency, Loss: float64(n.loss) / 100, InstantStreams: true,
			Cut: n.cut[[2]string{from, to}], NoDatagrams: n.noUDP[to], NoDials: n.noTCP[to],
		}
	})
	return n
}

func addressOf(machine int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(1 + machine)}) }

func gossipAddress(machine int) string {
	return netip.AddrPortFrom(addressOf(machine), gossipPort).String()
}
