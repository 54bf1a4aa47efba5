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

// keysKept is how many derived gossip keys a replica keeps. The kubelet updates the TLS key file at
// a different time in each pod, so the previous key must stay valid.
const keysKept = 2

// followKey loads the gossip key from its file, or derives it from the TLS key, and makes the node
// reload when that file changes.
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

// deriveGossipKey derives a gossip key from the private key in a PEM file. The result reveals
// nothing about the private key.
func deriveGossipKey(file string) (string, error) {
	rest, err := textfile.ReadFile(file, 1<<20)
	if err != nil {
		return "", err
	}
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil { // the file's other blocks are public, so they cannot be used
			return "", errors.New(file + " has no private key")
		}
		if strings.HasSuffix(block.Type, "PRIVATE KEY") && len(block.Bytes) > 0 {
			key, err := hkdf.Key(sha256.New, block.Bytes, nil, "subak gossip key of replicas", 32)
			return base64.StdEncoding.EncodeToString(key), err
		}
	}
}
