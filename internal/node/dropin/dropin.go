// Package dropin makes a node a drop-in replacement for envoyproxy/ratelimit, for the command
// `subak ratelimit`.
//
// It translates that service's environment variables into a node configuration (env*.go), derives a
// gossip key (key.go), selects a data directory (disk.go), discovers the other replicas and warns
// if they do not share their counts (peers.go), and serves the original debug and metrics ports
// (ports.go). Package ratelimit implements the service itself.
//
// Call [Open], start a node with Config and Options, call [Replica.Start] once the node listens,
// and [Replica.Close] after it has stopped.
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

// Replica is one process of the rate limit service.
type Replica struct {
	Config  *config.Config
	Options node.Options

	settings *envSettings
	watch    *PeerWatch
	ports    ports
	diskLock *state.Dir // nil without a data directory
	diskErr  error
	stop     context.CancelFunc
	running  sync.WaitGroup
}

// Open reads the environment variables, and opens the debug and metrics ports.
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
		_, _ = r.watch.discover(ctx) // so that the node's first join attempt finds the peers; run reports failures later
	}
	if err := r.ports.open(s); err != nil {
		r.Close()
		return nil, err
	}
	r.openDisk()
	return r, nil
}

// searchDomain extracts the namespace from a pod's resolv.conf, which exists even without a service
// account.
var searchDomain = regexp.MustCompile(`(?m)^search\s+([a-z0-9-]+)\.svc\.`)

func thisHost(ctx context.Context) (h hostInfo) {
	text, _ := os.ReadFile("/etc/resolv.conf") // if the file is missing, the process is not in a pod
	if m := searchDomain.FindSubmatch(text); m != nil {
		h.Namespace = string(m[1])
	}
	if _, _, err := gossip.Addresses(ctx, "0.0.0.0:0", ""); err != nil {
		h.IPv6Only = true
	}
	return h
}

// setNodeName derives the node's name from its gossip address. Running replicas have distinct
// addresses, and a new replica that reuses an address is treated as a restart.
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
		r.Config.Gossip.Seeds = nil // keep listening, since a later replica with API access can still connect to this one
		return cannot(fmt.Errorf("%w, and let its account list pods; or %s", err, remedy))
	}
	return func(ctx context.Context) (found []netip.AddrPort, err error) {
		ips, lookalikes, err := api.Siblings(ctx)
		if err != nil { // may be transient: a sidecar is starting, or the API server's cache lacks this pod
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

// outOfService returns a function that queries Kubernetes for which of the given unresponsive
// replicas receive no traffic. The query is also used when the replicas are discovered through DNS.
// Outside a pod, outOfService returns nil. If the service account may not list pods, the function
// reports no replicas.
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

// Start logs warnings about the settings, and starts peer discovery, the statsd reports and the
// HTTP ports. They run until Close.
func (r *Replica) Start(n *node.Node, log *slog.Logger) {
	s := r.settings
	if len(s.Ignored) > 0 {
		log.Warn("these variables are set and have no effect here", "names", strings.Join(s.Ignored, " "))
	}
	if r.diskErr != nil {
		log.Error("cannot use SUBAK_CLUSTER_DATA_DIR, so the counts are lost when all replicas stop; fix: mount a volume there that this user may write to", "err", r.diskErr)
	}
	if r.ports.unmapped {
		log.Warn("the file of PROMETHEUS_MAPPER_YAML does not exist, so metrics have their default names")
	}
	if s.KeyFrom != "" && s.Peers != discoveryUnknown && s.Peers != discoveryNone {
		log.Info("the gossip key is derived from GRPC_SERVER_TLS_KEY, so all replicas need the same file, or else SUBAK_GOSSIP_KEYS")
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

// newClusterView summarizes the gossip membership. A replica that is reachable only through a relay
// counts as connected, although it does not respond to pings.
func newClusterView(self string, members []gossip.Member, keys *api.KeyCounter) (s clusterView) {
	s.Self, _ = netip.ParseAddrPort(self)
	for _, m := range members {
		if at, err := netip.ParseAddrPort(m.Addr); err == nil && node.SharesCounts(&m) {
			s.Connected = append(s.Connected, at)
		}
	}
	s.Live = 1
	if keys != nil {
		s.Live = keys.Live
	}
	return s
}

// Close sends the final metrics, closes the ports, and unlocks the data directory.
func (r *Replica) Close() {
	r.stop()
	r.ports.close()
	r.running.Wait()
	if r.diskLock != nil {
		_ = r.diskLock.Close() // only releases the lock, so no data can be lost
	}
}

// Explain rewrites a node error so that it names environment variables instead of configuration
// fields.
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
