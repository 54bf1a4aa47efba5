package node

import (
	"math/rand/v2"

	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
)

// loopState is the part of a node that only the main loop may touch, or the goroutine that opens the node before the
// loop starts.
type loopState struct {
	core  *core.Core
	board *status.Reporter

	loadedConfig *config.Config // the latest configuration whose rules were applied
	tagsObjects  bool           // loadedConfig.TagsObjects(), which is too slow for each turn of the main loop
	hasClearance bool           // likewise for loadedConfig.HasClearance()

	reloading   bool // a reload is about to replace the frontends' rules
	handingOver bool // see beginHandover
	keysFrom    keysSource
	mergeWatch  mergeWatch

	namesMax int // see compactNames
	// bootstrapped is true if the current core was created by bootstrapping a new cluster.
	bootstrapped bool
	group        []string // the peers that regrouped with this node to create the current core
	// configGap is the ID of the gap (loss record) that was reported for a lost state file. It is
	// non-empty only while the node waits to receive the lost configuration from its peers.
	configGap string
}

func (s *loopState) setConfig(cfg *config.Config) {
	s.loadedConfig, s.tagsObjects, s.hasClearance = cfg, cfg.TagsObjects(), cfg.HasClearance()
}

// setCore makes c, which was created from start, the current core. It returns the former one, or nil.
func (s *loopState) setCore(c *core.Core, start lineage.Start) (former *core.Core) {
	former = s.core
	s.bootstrapped, s.group = start.Bootstrap, start.Group
	s.core, s.namesMax = c, c.Names()+newNamesLimit()
	return former
}

// hasTooManyNames reports whether the core should be replaced to free the names of former nodes.
func (s *loopState) hasTooManyNames() bool { return s.core.Names() > s.namesMax }

// newNamesLimit returns how many new node names a core may store before compactNames replaces the
// core to free their memory. The limit is random, so that nodes that started together do not
// replace their cores at the same time.
func newNamesLimit() int { return wire.MaxLearned/2 + rand.IntN(wire.MaxLearned/4) }
