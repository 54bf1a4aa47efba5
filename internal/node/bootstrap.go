package node

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/textfile"
)

// lateBootstrap lets the operator declare a cluster new after its nodes have started,
// by writing "true" to a file. An orchestrator starts every life of a node with the
// same command line, so --bootstrap would still be there when a disk is lost.
type lateBootstrap struct {
	file   string // "" once the node no longer looks at it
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

// bootstrapIfRequested runs on the loop.
func (n *Node) bootstrapIfRequested() {
	b := &n.bootstrap
	if n.cfg.Nodes.Auto() {
		if err := n.readFounder(); err != nil && !b.warned {
			b.warned = true
			n.log.Error("cannot use the bootstrap file", "file", b.file, "err", err)
		}
		return
	}
	if b.file == "" || n.lineages.agent.Status(n.clock.Now()).Pledged {
		return
	}
	if n.joiner == nil && n.core.Ledger().Standing().Proved {
		b.file = ""
		return
	}
	requested, err := b.requested()
	if requested {
		err = n.bootstrapNow()
	}
	if err != nil && !b.warned {
		b.warned = true
		n.log.Error("cannot use the bootstrap file: it must be readable and contain true or nothing", "file", b.file, "err", err)
	}
}

// bootstrapNow starts a life as --bootstrap would, unless the cluster may not be new.
func (n *Node) bootstrapNow() error {
	doc := n.doc
	if n.joiner == nil {
		// A peer got the request first, and this node has joined it. That one peer
		// is no majority that could confirm this node, so it bootstraps too.
		doc = n.core.Document()
	} else if n.joiner.stage != unlearned || !n.majorityMet() {
		return nil
	}
	s, err := rootStart(doc)
	if err != nil {
		return err
	}
	if n.joiner == nil && s.Record.Epoch.ID != n.core.Epoch().ID {
		n.bootstrap.file = ""
		n.log.Warn("ignoring the bootstrap file: the cluster exists and has changed since its first start")
		return nil
	}
	n.log.Info("bootstrapping: the file declares the cluster new", "file", n.bootstrap.file)
	n.bootstrap = lateBootstrap{}
	s.Bootstrap, s.Above = true, n.core.Ledger().HighestOwn()
	return n.adopt(s)
}

// majorityMet reports whether this node and its live peers are most of the file's roster.
func (n *Node) majorityMet() bool {
	live := map[string]bool{n.cfg.Node.Name: true}
	for _, m := range n.gossip.Members() {
		if m.Refused == "" && m.State == gossip.Alive {
			live[m.Name] = true
		}
	}
	met := 0
	for _, listed := range n.doc.Nodes {
		if live[listed.Name] {
			met++
		}
	}
	return 2*met > len(n.doc.Nodes)
}

// bootstrapAdvice is the reason for which a node that waits for its file is not ready.
func bootstrapAdvice(file string) string {
	return "no epoch yet: neither this node nor its peers remember one; if the cluster is new, start most of its nodes and write true to " +
		file + " on each (in Kubernetes: kubectl annotate pods NAME... subak.io/bootstrap=true)"
}
