package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// This file has the errors for ports that would trust strangers. They concern only a node that opens
// its ports, so a simulation or a program's test loads a file in spite of them.

// EnvInsecureGossip lets a running cluster gain its first gossip key. It is no field, so that no file can keep it.
const EnvInsecureGossip = EnvPrefix + "INSECURE_GOSSIP"

// exampleKey is a published gossip key, which files that began as the output of subak config example may have.
const exampleKey = "subak example key: replace this!"

const (
	fixNewCluster = "write the output of subak keygen to a file, and name that in gossip.key_file on all nodes"
	fixRunning    = "; if the cluster is running, restart each node with the key and " + EnvInsecureGossip + "=send, then each with " + EnvInsecureGossip + "=accept, then each without it"
	fixPeers      = "add trusted_peers with the networks of your Envoys, such as [10.0.1.0/24]"
)

// CheckPorts returns the errors of ports that would trust strangers, as a [Faults] without lines. A node must not run with any.
// env is as for [Load].
func (c *Config) CheckPorts(env []string) error {
	k := &checker{Report: newReport("configuration"), c: c}
	k.strangers(env)
	if !k.OK() {
		return k.Faults()
	}
	return nil
}

// GossipPlaintext says what the node does about gossip that is not encrypted, as a value of gossip.Plaintext. It is
// empty unless the ports were checked.
func (c *Config) GossipPlaintext() string { return c.plaintext }

func (k *checker) strangers(env []string) {
	k.openFrontends()
	value := ""
	for _, pair := range env {
		if v, ok := strings.CutPrefix(pair, EnvInsecureGossip+"="); ok {
			value = v
		}
	}
	switch value {
	case "":
		k.c.plaintext = "refuse"
		k.gossipKey()
	case "send", "accept":
		k.c.plaintext = value
		k.c.warnings = append(k.c.warnings, EnvInsecureGossip+" lets anyone who reaches the gossip port read and change the cluster's state: "+
			"give each node the key and the value send, then restart each with accept, then each without the variable")
	default:
		k.Unreadable(yamlfile.Origin{File: "env " + EnvInsecureGossip}, "", fmt.Sprintf("%q is neither send nor accept", value), "write one of them, or remove the variable")
	}
}

// gossipKey requires a key also on loopback, which every user of the machine reaches. A node without seeds needs
// none, because it then accepts no gossip.
func (k *checker) gossipKey() {
	g := &k.c.Gossip
	if len(g.Keys) == 0 && g.KeyFile == "" && len(g.Seeds) > 0 && !k.Bad("gossip.keys") {
		k.Fault("gossip.key_file", fmt.Sprintf("is missing, so anyone who reaches %v could read and change the cluster's state", g.Listen), fixNewCluster+fixRunning)
	}
	field, keys := "gossip.keys", [][]byte{}
	for _, text := range g.Keys {
		key, _ := decodeKey(text) // checker.gossip reports an invalid key
		keys = append(keys, key)
	}
	if g.KeyFile != "" {
		field = "gossip.key_file"
		keys, _ = readKeys(g.KeyFile) // Secrets reports an unusable file
	}
	if slices.ContainsFunc(keys, func(key []byte) bool { return string(key) == exampleKey }) {
		k.Fault(field, "has the key of the example, which everybody knows",
			"make one with subak keygen; if the cluster is running, rotate the key before you upgrade, and read in docs/operate/security.md what stays exposed: its hash secret")
	}
}

func (k *checker) openFrontends() {
	open := func(path string, at Endpoint, peers []netip.Prefix, what, fix string) {
		if at.Address != "" && !at.Loopback() && len(peers) == 0 {
			k.Fault(path, at.String()+" "+what, fix)
		}
	}
	for i := range k.c.Envoy {
		e, path := &k.c.Envoy[i], fmt.Sprintf("envoy[%d]", i)
		if e.TLS.ClientCAFile == "" {
			open(path+".listen", e.Listen, e.TrustedPeers, "lets anyone who reaches it spend the limits",
				fixPeers+"; or add tls with cert_file, key_file and client_ca_file, and give Envoy a certificate of that authority")
		}
		if r := e.RateLimit; r != nil && r.HTTP != nil {
			open(path+".ratelimit.http", *r.HTTP, e.TrustedPeers, "lets anyone who reaches it spend the limits through /json, which has no TLS",
				fixPeers+"; or let ratelimit.http listen on loopback or unix:")
		}
	}
	if a := k.c.LimitAPI; a != nil && a.TLS.Files() == nil {
		open("limit_api", a.Listen, a.TrustedPeers, "would receive its token over the network in clear text",
			"add tls with cert_file and key_file; or, if nobody else can read the traffic from your servers, list their networks in trusted_peers, such as [10.0.1.0/24]")
	}
}
