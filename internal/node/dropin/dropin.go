// Package dropin runs beside a node that stands in for envoyproxy/ratelimit. It names the node,
// gives it a gossip key and its peers, and serves that service's ports for debugging and metrics.
//
// Call [Open], start a node with Config and Options, call [Replica.Start] once that listens, and
// [Replica.Close] after it has stopped.
package dropin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/cluster/witness"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/state"
	"github.com/subak-io/subak/internal/node"
)

// Replica is one process.
type Replica struct {
	Config  *config.Config
	Options node.Options

	settings *envSettings
	watch    *PeerWatch
	ports    ports
	diskLock *state.Dir // nil without a disk
	diskErr  error
	stop     context.CancelFunc
	running  sync.WaitGroup
}

// Open reads the environment, and takes the ports that are not the node's.
func Open(ctx context.Context, environ []string, getenv func(string) string) (*Replica, error) {
	s, err := readSettings(environ, thisHost(ctx))
	if err != nil {
		return nil, err
	}
	r := &Replica{Config: s.Config, Options: node.Options{Replica: &node.Replica{}}, settings: s, stop: func() {}}
	if err := setNodeName(ctx, s.Config); err != nil {
		return nil, err
	}
	r.watch = newPeerWatch(r.finder(getenv))
	r.watch.outOfService = outOfService(getenv)
	r.Options.Replica.Unready, r.Options.Replica.Apart = r.watch.unreadyReason, r.watch.splitReason
	if err := r.followKey(); err != nil {
		return nil, err
	}
	if s.Peers == discoveryKubernetes {
		r.Options.Replica.Lookup = r.watch.lookup
		_, _ = r.watch.discover(ctx) // so that the node's first call finds them; Run reports failures
	}
	if err := r.ports.open(s); err != nil {
		r.Close()
		return nil, err
	}
	r.openDisk()
	return r, nil
}

// searchDomain finds the namespace in a pod's resolv.conf, which it has even without a service account.
var searchDomain = regexp.MustCompile(`(?m)^search\s+([a-z0-9-]+)\.svc\.`)

func thisHost(ctx context.Context) (h hostInfo) {
	text, _ := os.ReadFile("/etc/resolv.conf") // without it, this is no pod
	if m := searchDomain.FindSubmatch(text); m != nil {
		h.Namespace = string(m[1])
	}
	if _, _, err := gossip.Addresses(ctx, "0.0.0.0:0", ""); err != nil {
		h.IPv6Only = true
	}
	return h
}

// setNodeName calls the node after its address. No two living replicas have the same, and one that
// inherits an address is taken for a restart.
func setNodeName(ctx context.Context, c *config.Config) error {
	_, at, err := gossip.Addresses(ctx, c.Gossip.Listen.String(), c.Gossip.Advertise)
	if err != nil {
		return fmt.Errorf("%w (SUBAK_GOSSIP_ADVERTISE)", err)
	}
	c.Node.Name = fmt.Sprintf("at-%s-%d", strings.ReplaceAll(at.Addr().WithZone("").String(), ":", "_"), at.Port())
	c.Nodes[0].Name = c.Node.Name
	return nil
}

func (r *Replica) finder(getenv func(string) string) peerFinder {
	const remedy = "set SUBAK_PEERS to a name that resolves to all replicas, such as a headless Service, or to none if this is the only one"
	cannot := func(err error) peerFinder {
		return func(context.Context) ([]netip.AddrPort, error) { return nil, permanentError{Err: err} }
	}
	switch r.settings.Peers {
	case discoveryUnknown:
		return cannot(errors.New("SUBAK_PEERS is not set; fix: " + remedy))
	case discoveryNone, discoveryDNS:
		return peersInDNS(r.Config.Gossip.Seeds)
	case discoveryKubernetes:
	}
	api, err := witness.OpenPod(getenv)
	if err != nil {
		r.Config.Gossip.Seeds = nil // it stays open to a successor that knows the way
		return cannot(fmt.Errorf("%w, and let its account list pods; or %s", err, remedy))
	}
	return func(ctx context.Context) (found []netip.AddrPort, err error) {
		ips, lookalikes, err := api.Siblings(ctx)
		if err != nil { // it may pass: a sidecar starts, or the server's cache does not have this pod yet
			return nil, fmt.Errorf("%w; or %s", err, remedy)
		}
		for _, ip := range ips {
			found = append(found, netip.AddrPortFrom(ip, r.Config.Gossip.Listen.Port()))
		}
		if len(lookalikes) > 0 {
			ip := slices.MinFunc(slices.Collect(maps.Keys(lookalikes)), netip.Addr.Compare)
			return found, lookalikeError{Workload: lookalikes[ip], At: netip.AddrPortFrom(ip, r.Config.Gossip.Listen.Port())}
		}
		return found, nil
	}
}

// outOfService asks Kubernetes about replicas that do not answer, also if DNS has named them. It
// returns nil outside of a pod. If the account may not list pods, no reason is known.
func outOfService(getenv func(string) string) func(context.Context, []netip.Addr) []netip.Addr {
	api, err := witness.OpenPod(getenv)
	if err != nil {
		return nil
	}
	return func(ctx context.Context, addrs []netip.Addr) []netip.Addr {
		out, _ := api.OutOfService(ctx, addrs) // empty after an error
		return out
	}
}

// Start logs what the operator should know, and serves until Close.
func (r *Replica) Start(n *node.Node, log *slog.Logger) {
	s, g := r.settings, r.Config.Gossip
	if len(s.Ignored) > 0 {
		log.Warn("these variables are set and have no effect here", "names", strings.Join(s.Ignored, " "))
	}
	if r.diskErr != nil {
		log.Error("cannot use SUBAK_CLUSTER_DATA_DIR, so the counts are lost when all replicas stop; fix: mount a volume there that this user may write to", "err", r.diskErr)
	}
	if r.ports.unmapped {
		log.Warn("the file of PROMETHEUS_MAPPER_YAML does not exist, so metrics have their default names")
	}
	switch {
	case s.Peers == discoveryUnknown || s.Peers == discoveryNone:
	case s.KeyFrom != "":
		log.Info("the gossip key is derived from GRPC_SERVER_TLS_KEY, so all replicas need the same file, or else SUBAK_GOSSIP_KEYS")
	case len(g.Keys) == 0 && g.KeyFile == "":
		log.Warn("the replicas have no key: whoever reaches this address can read and change the counts; "+
			"fix: set SUBAK_GOSSIP_KEYS to one output of subak keygen on all of them", "address", n.GossipAddr())
	}
	var ctx context.Context
	ctx, r.stop = context.WithCancel(context.Background())
	r.running.Go(func() {
		r.watch.run(ctx, log, func() clusterView { return newClusterView(n.GossipAddr(), n.GossipMembers(), n.Status().Keys) })
	})
	service := n.RateLimits()[0]
	if s.Statsd != nil {
		r.running.Go(func() { service.Stats().Push(ctx, *s.Statsd, log) })
	}
	r.ports.serve(&r.running, service, n.Metrics(), r.watch.Collector())
}

// newClusterView takes a replica for met if its packets are relayed, although it does not answer pings.
func newClusterView(self string, members []gossip.Member, keys *api.KeyCounter) (s clusterView) {
	s.Self, _ = netip.ParseAddrPort(self)
	for _, m := range members {
		if at, err := netip.ParseAddrPort(m.Addr); err == nil && node.SharesCounts(&m) {
			s.Connected = append(s.Connected, at)
		}
	}
	if s.Live = 1; keys != nil {
		s.Live = keys.Live
	}
	return s
}

// Close sends the last metrics, and frees the ports and the directory.
func (r *Replica) Close() {
	r.stop()
	r.ports.close()
	r.running.Wait()
	if r.diskLock != nil {
		_ = r.diskLock.Close() // it only gives up the lock
	}
}

// Explain puts the names of variables into an error of the node, which names fields of a file.
func Explain(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(strings.NewReplacer(
		"envoy[0].listen", "GRPC_HOST, GRPC_PORT or GRPC_UDS", "envoy[0].ratelimit.http", "HOST or PORT",
		"envoy[0].tls", "GRPC_SERVER_TLS_CERT, GRPC_SERVER_TLS_KEY or GRPC_CLIENT_TLS_CACERT",
		"envoy[0].ratelimit.dir", "RUNTIME_ROOT, RUNTIME_SUBDIRECTORY or RUNTIME_APPDIRECTORY", "envoy[0].ratelimit.xds", "CONFIG_GRPC_XDS_*",
		"gossip.listen", "SUBAK_GOSSIP_LISTEN", "gossip.key_file", "SUBAK_GOSSIP_KEY_FILE", "admin.listen", "SUBAK_ADMIN_LISTEN",
	).Replace(err.Error()))
}
