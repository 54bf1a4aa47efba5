package dropin

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/config"
)

const (
	peersName   = "SUBAK_PEERS"
	dataDirName = "SUBAK_CLUSTER_DATA_DIR"
	apiServer   = "KUBERNETES_SERVICE_HOST"
)

// discovery is the method by which a replica finds its peers.
type discovery uint8

// The discovery methods.
const (
	discoveryUnknown    discovery = iota // no peers are configured, and the process is not in a pod
	discoveryNone                        // SUBAK_PEERS=none: this is the only replica
	discoveryDNS                         // resolve the names in gossip.seeds
	discoveryKubernetes                  // list pods through the Kubernetes API; gossip.seeds holds one placeholder name
)

func (v *variables) peers() discovery {
	switch {
	case strings.EqualFold(strings.TrimSpace(v.values[peersName]), "none"):
		return discoveryNone
	case len(v.list(peersName))+len(v.list("SUBAK_GOSSIP_SEEDS")) > 0:
		return discoveryDNS
	case v.values[apiServer] != "":
		return discoveryKubernetes
	}
	return discoveryUnknown
}

// cluster configures c as a single-node cluster. The cluster name depends on the Kubernetes
// namespace and CACHE_KEY_PREFIX, so that two separate rate limit services do not merge their
// counts when a pod of one gets an address that the other used.
func (v *variables) cluster(c *config.Config, peers discovery, host hostInfo) {
	c.Cluster.Name, c.Cluster.Single = "ratelimit", true
	if scope := host.Namespace + "/" + v.values["CACHE_KEY_PREFIX"]; scope != "/" {
		c.Cluster.Name += fmt.Sprintf("-%.4x", sha256.Sum256([]byte(scope)))
	}
	c.Node.Name = defaultName
	c.Nodes = config.NodeList{{Name: defaultName, Weight: 1}}
	c.Gossip.Profile = config.LAN
	switch {
	case peers == discoveryUnknown || peers == discoveryNone: // no peers are expected, so listen on loopback only
		c.Gossip.Listen = netip.MustParseAddrPort("127.0.0.1:0")
	case host.IPv6Only:
		c.Gossip.Listen = netip.AddrPortFrom(netip.IPv6Unspecified(), c.Gossip.Listen.Port())
	}
}

// subakVariables returns the SUBAK_ variables that override configuration fields.
func (v *variables) subakVariables() (environ []string) {
	for _, name := range slices.Sorted(maps.Keys(v.values)) {
		if strings.HasPrefix(name, config.EnvPrefix) && !slices.Contains([]string{peersName, "SUBAK_NODE", dataDirName}, name) {
			environ = append(environ, name+"="+v.values[name])
		}
	}
	return environ
}

var hostName = regexp.MustCompile(`^[\w.-]+$`)

// seeds adds the peers to the gossip seeds. A name without a port gets this replica's gossip port.
func (v *variables) seeds(c *config.Config, peers discovery) {
	names := v.list(peersName)
	switch peers {
	case discoveryUnknown, discoveryNone:
		return
	case discoveryKubernetes:
		names = []string{"pods"}
	case discoveryDNS:
	}
	for _, name := range names {
		host, port, err := net.SplitHostPort(name)
		if err != nil {
			host, port = strings.Trim(name, "[]"), strconv.Itoa(int(c.Gossip.Listen.Port()))
		}
		_, notIP := netip.ParseAddr(host)
		validHost := notIP == nil || hostName.MatchString(host)
		n, err := strconv.ParseUint(port, 10, 16)
		validPort := err == nil && n != 0
		if !validHost || !validPort {
			v.addError(peersName, "is not a list of HOST or HOST:PORT", "write the name of a headless Service, such as ratelimit-peers, or none")
			return
		}
		c.Gossip.Seeds = append(c.Gossip.Seeds, net.JoinHostPort(host, port))
	}
}

// gossipKey reports what [config.Config.CheckPorts] does about gossip, with a fix in terms of variables. derived is set if the
// replica will derive its key from the TLS key.
func (v *variables) gossipKey(c *config.Config, derived bool) {
	faults, _ := errors.AsType[config.Faults](c.CheckPorts(v.subakVariables()))
	for _, f := range faults {
		switch {
		case strings.HasPrefix(f.Field, "envoy"): // these ports are as open as those of envoyproxy/ratelimit
		case c.Gossip.KeyFile != "", f.Field != "gossip.key_file":
			v.faults = append(v.faults, f)
		case !derived:
			v.addError("SUBAK_GOSSIP_KEYS", "is not set, so anyone who reaches the gossip port could read and change the counts",
				"set it to one output of subak keygen on all replicas, or set "+peersName+"=none if this is the only one; if replicas are running, deploy the key with "+
					config.EnvInsecureGossip+"=send, then deploy "+config.EnvInsecureGossip+"=accept, then remove that variable")
		}
	}
}
