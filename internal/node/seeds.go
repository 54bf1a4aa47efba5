package node

import (
	"strings"

	"github.com/subak-io/subak/gossip"
)

// checkSeeds returns the error with which the next start would reject the seeds.
func (n *Node) checkSeeds(seeds []string) error {
	c := gossip.Config{Cluster: n.cfg.Cluster.Name, Name: n.cfg.Node.Name, Listen: n.cfg.Gossip.Listen.String(), Key: rowKey, Seeds: seeds}
	return c.Validate()
}

// setSeeds applies gossip.seeds of a reloaded file.
func (n *Node) setSeeds(seeds []string) {
	if n.gossip.SetSeeds(seeds) {
		n.log.Info("reload: seeds are as in the file", "seeds", strings.Join(seeds, ","))
	}
}
