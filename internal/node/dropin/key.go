package dropin

import (
	"cmp"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/config"
)

// keysKept is how many derived keys a replica holds. The kubelet renews the file at another moment
// in each pod, so the former key must go on working.
const keysKept = 2

// followKey gives the node the gossip key of a file, and has it reload when that changes.
func (r *Replica) followKey() error {
	from, start := r.settings.KeyFrom, r.Config
	file := cmp.Or(from, start.Gossip.KeyFile)
	if file == "" {
		return nil
	}
	start.Node.Watch = true
	var keys []string
	r.Options.Files, r.Options.Load = []string{file}, func() (*config.Config, error) {
		c := *start
		if from == "" {
			return &c, nil
		}
		key, err := deriveGossipKey(from)
		if err != nil {
			return nil, config.TLSError("GRPC_SERVER_TLS_KEY", err)
		}
		if len(keys) == 0 || keys[0] != key {
			keys = slices.Concat([]string{key}, keys[:min(len(keys), keysKept-1)])
		}
		c.Gossip.Keys = keys
		return &c, nil
	}
	var err error
	r.Config, err = r.Options.Load()
	return err
}

// deriveGossipKey returns a gossip key that tells nothing about the private key in a PEM file.
func deriveGossipKey(file string) (string, error) {
	rest, err := textfile.ReadFile(file, 1<<20)
	if err != nil {
		return "", err
	}
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil { // what else the file has is no secret
			return "", errors.New(file + " has no private key")
		}
		if strings.HasSuffix(block.Type, "PRIVATE KEY") && len(block.Bytes) > 0 {
			key, err := hkdf.Key(sha256.New, block.Bytes, nil, "subak gossip key of replicas", 32)
			return base64.StdEncoding.EncodeToString(key), err
		}
	}
}
