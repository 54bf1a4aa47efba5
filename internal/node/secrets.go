package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/config"
)

// setSecrets applies the gossip keys and the tokens. A failure of one does not affect the others.
func (n *Node) setSecrets(s config.Secrets) error {
	for _, warning := range s.Warnings {
		n.log.Warn(warning)
	}
	n.frontends.SetLimitAPITokens(s.LimitAPITokens)
	err := n.gossip.SetKeys(s.Keys)
	if errors.Is(err, gossip.ErrEncryption) {
		err = errors.New("gossip.keys: encryption is turned on or off only at the start; fix: restart the nodes as \"Add the first gossip key\" in docs/operate/security.md describes")
	}
	if n.web == nil {
		return err
	}
	if refused := n.web.SetTokens(adminTokens(s)); refused != nil {
		return errors.Join(err, refused)
	}
	var stamp []byte
	if len(s.Tokens) > 0 { // sort the tokens, since their order makes no difference
		stamp = fmt.Append(nil, slices.Sorted(slices.Values(s.Tokens)), slices.Sorted(slices.Values(s.ReadTokens)))
	}
	if len(s.KeysTokens) > 0 { // peers compare the stamp, so its input must not change
		stamp = fmt.Append(stamp, slices.Sorted(slices.Values(s.KeysTokens)))
	}
	n.gossip.SetStamp(stamp)
	return err
}

func adminTokens(s config.Secrets) web.Tokens {
	return web.Tokens{Admin: s.Tokens, Read: s.ReadTokens, Keys: s.KeysTokens}
}
