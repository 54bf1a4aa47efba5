package joining

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/config"
)

// lateBootstrap lets the operator bootstrap a cluster after its nodes have started, by writing
// "true" to a file. The --bootstrap flag is unsafe under an orchestrator, which restarts a node
// with the same command line: a node that has lost its disk would bootstrap a second time.
type lateBootstrap struct {
	file   string // "" once the node has stopped checking the file
	warned bool
}

// read returns the file's text. A missing or empty file is the normal case.
func (b *lateBootstrap) read() (string, error) {
	data, err := textfile.ReadFile(b.file, 128)
	if b.file == "" || errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return strings.TrimSpace(string(data)), err
}

func (b *lateBootstrap) requested() (bool, error) {
	text, err := b.read()
	if text != "" && text != "true" && text != "false" {
		return false, fmt.Errorf("it contains %q", text)
	}
	return text == "true", err
}

// BootstrapIfRequested checks the bootstrap file, and bootstraps the cluster if the file requests
// it. It may replace the core.
func (l *Manager) BootstrapIfRequested() {
	b := &l.bootstrap
	if l.deps.Config.Nodes.Auto() {
		if err := l.readFounder(); err != nil && !b.warned {
			b.warned = true
			l.deps.Log.Error("cannot use the bootstrap file", "file", b.file, "err", err)
		}
		return
	}
	if b.file == "" || l.agent.Status(l.deps.Now()).Pledged {
		return
	}
	if l.joiner == nil && l.deps.Core().Ledger().Standing().Proved {
		b.file = ""
		return
	}
	requested, err := b.requested()
	if requested {
		err = l.bootstrapNow()
	}
	if err != nil && !b.warned {
		b.warned = true
		l.deps.Log.Error("cannot use the bootstrap file: it must be readable and contain true or nothing", "file", b.file, "err", err)
	}
}

// bootstrapNow starts a new cluster from the running node, as --bootstrap would at startup. It does
// nothing if the cluster might already exist.
func (l *Manager) bootstrapNow() error {
	doc := l.deps.File()
	if l.joiner == nil {
		// A peer bootstrapped first, and this node has joined it. A joining node must be confirmed
		// by a majority, which that single peer cannot provide, so this node bootstraps too.
		doc = l.deps.Core().Document()
	} else if l.joiner.stage != noLineage || !l.majorityMet() {
		return nil
	}
	s, err := rootStart(doc)
	if err != nil {
		return err
	}
	if l.joiner == nil && s.Record.Epoch.ID != l.deps.Core().Epoch().ID {
		l.bootstrap.file = ""
		l.deps.Log.Warn("ignoring the bootstrap file: the cluster exists and has changed since its first start")
		return nil
	}
	l.deps.Log.Info("bootstrapping: the file declares the cluster new", "file", l.bootstrap.file)
	l.bootstrap = lateBootstrap{}
	s.Bootstrap, s.Above = true, l.deps.Core().Ledger().HighestOwn()
	return l.adopt(s)
}

// majorityMet reports whether this node and its live peers are a majority of the nodes in the file.
func (l *Manager) majorityMet() bool {
	live := map[string]bool{l.deps.Config.Node.Name: true}
	for _, m := range l.gossip.Members() {
		if m.Refused == "" && m.State == gossip.Alive {
			live[m.Name] = true
		}
	}
	met := 0
	for _, listed := range l.deps.File().Nodes {
		if live[listed.Name] {
			met++
		}
	}
	return 2*met > len(l.deps.File().Nodes)
}

// readFounder checks whether the operator has named this node as the founder of a new cluster.
func (l *Manager) readFounder() error {
	if l.joiner == nil {
		l.founder = false
		return nil
	}
	founder, err := l.bootstrap.read()
	if founder == "true" {
		err = errors.New("with nodes: auto it must contain the name of one node, the founder")
	}
	if l.deps.Config.Cluster.State == config.New && !l.hadState {
		founder = l.deps.Config.Membership.Founder
	}
	l.founder = err == nil && founder == l.deps.Config.Node.Name
	return err
}
