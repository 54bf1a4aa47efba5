package snapshot

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/cluster/witness"
	"github.com/subak-io/subak/internal/durable"
)

// entry is a fake Entry of the Kubernetes API server. A swap takes time, so that writers conflict.
type entry struct {
	mu      sync.Mutex
	data    []byte
	version int
	err     error
}

func (e *entry) String() string { return "the Secret" }

func (e *entry) set(data []byte, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.data, e.err = data, err
	e.version++
}

func (e *entry) Read(context.Context) (string, []byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err != nil {
		return "", nil, e.err
	}
	return strconv.Itoa(e.version), e.data, nil
}

func (e *entry) Swap(_ context.Context, version string, data []byte) (string, error) {
	time.Sleep(5 * time.Millisecond)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err != nil {
		return "", e.err
	}
	if version != strconv.Itoa(e.version) {
		return "", witness.ErrChanged
	}
	e.data = data
	e.version++
	return strconv.Itoa(e.version), nil
}

func (e *entry) state() (version string, data []byte) {
	version, data, _ = e.Read(context.Background())
	return version, data
}

// pods is a cluster without disks, with a Checkpointer at each node.
type pods struct {
	*cluster
	secret, manifest *entry
	checkpointers    map[string]*Checkpointer
}

func newPods(t *testing.T) *pods {
	return (&pods{cluster: &cluster{t: t}, secret: &entry{}, manifest: &entry{}}).replace("a", "b", "c")
}

// replace kills all nodes, and starts new ones at once.
func (p *pods) replace(names ...string) *pods {
	for name := range p.checkpointers {
		p.kill(name)
	}
	time.Sleep(time.Minute)
	next := &pods{&cluster{t: p.t, nodes: map[string]*testNode{}, ring: names}, p.secret, p.manifest, map[string]*Checkpointer{}}
	next.add(names...)
	return next
}

func (p *pods) add(names ...string) {
	for _, name := range names {
		n := p.start(name, "")
		p.checkpointers[name] = NewCheckpointer(n.Service, CheckpointerConfig{Secret: p.secret, Manifest: p.manifest, MaxBytes: witness.SnapshotMax, Leaving: func() bool { return false }, Restored: func() {}})
	}
	for _, name := range names {
		k := p.checkpointers[name]
		go k.Run(p.t.Context())
	}
	time.Sleep(2 * time.Second)
}

func (p *pods) kill(name string) {
	p.checkpointers[name].interrupt()
	p.nodes[name].stop()
	p.fail(name, errDown)
}

// stop runs the final save of the named nodes concurrently.
func (p *pods) stop(names ...string) {
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(func() {
			p.nodes[name].driver.InUse() // refreshes the kinds' progress, as a handover does
			p.checkpointers[name].SaveLast(false)
		})
	}
	all.Wait()
	for _, name := range names {
		p.kill(name)
	}
}

// addUnshared gives a node one block and one count that no other node has.
func (p *pods) addUnshared(name string, i int) {
	p.with(func() { p.nodes[name].blocks.has[i], p.nodes[name].counts.has[i] = true, true })
}

// expect checks that all nodes are ready and have the given blocks, and that the cluster has the
// given number of counts. Each node must report a gap with the given cause for both blocks and
// counts, or no gap if cause is "".
func (p *pods) expect(blocks []int, counts int, cause string) {
	p.t.Helper()
	found := map[int]bool{}
	for name, n := range p.nodes {
		if n.reachError() != nil {
			continue
		}
		p.with(func() {
			for i := range n.counts.has {
				found[i] = true
			}
			if len(n.blocks.has) != len(blocks) || slices.ContainsFunc(blocks, func(i int) bool { return !n.blocks.has[i] }) {
				p.t.Errorf(mutantFailurePrefix+"%s has the blocks %v, want %v", name, n.blocks.has, blocks)
			}
		})
		gaps, want := n.driver.List(""), 2
		if cause == "" {
			want = 0
		}
		if len(gaps) != want || slices.ContainsFunc(gaps, func(g durable.Gap) bool { return !g.Open(time.Now()) || !strings.Contains(g.Cause, cause) }) {
			p.t.Errorf(mutantFailurePrefix+"%s has the gaps %+v, want %d with %q", name, gaps, want, cause)
		}
		if waiting := p.checkpointers[name].Waiting(); waiting != "" {
			p.t.Errorf(mutantFailurePrefix+"%s: %s", name, waiting)
		}
	}
	if len(found) != counts {
		p.t.Errorf(mutantFailurePrefix+"%d counts, want %d", len(found), counts)
	}
}

func TestNodesThatStopTogetherLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPods(t)
		p.fill(10)
		for i, name := range p.ring {
			p.addUnshared(name, 10+i)
		}
		p.stop("a", "b", "c")
		p = p.replace("d")
		p.expect([]int{7, 10, 11, 12}, 13, "")

		p.reassign("d", "e")
		p.add("e")
		p.expect([]int{7, 10, 11, 12}, 13, "")
		p.stop("e", "d")
		p = p.replace("f", "g", "h")
		p.expect([]int{7, 10, 11, 12}, 13, "")

		// This cluster crashes before its first periodic checkpoint.
		p.replace("i").expect([]int{7, 10, 11, 12}, 13, "saved when they stopped")
	})
}

func TestRuleWitnessFinal_ANodeThatCouldNotSaveLeavesAGap(t *testing.T) {
	for _, stopped := range [][]string{nil, {"a", "b"}} {
		synctest.Test(t, func(t *testing.T) {
			p := newPods(t)
			p.fill(10)
			p.addUnshared("c", 20)
			p.stop(stopped...)
			p = p.replace("a", "b", "c")
			p.expect([]int{7}, 10, "saved when they stopped")

			p.stop("a", "b", "c")
			p.replace("d").expect([]int{7}, 10, "saved when they stopped")
		})
	}
}

func TestRuleWitnessMerge_ARegularSaveKeepsWhatAStoppedNodeHasAdded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPods(t)
		p.fill(10)
		p.addUnshared("c", 20)
		p.stop("c")
		p.with(func() { p.ring = []string{"a", "b"} })
		time.Sleep(3 * storeEvery)
		p.stop("a", "b")
		p.replace("d").expect([]int{7, 20}, 11, "")
	})
}

func TestAnUnusableSecretIsALoss(t *testing.T) {
	forbidden := fmt.Errorf("fix: bind a Role: %w", witness.ErrDenied)
	const outdated = "saved when they stopped" // the only cause that leaves a usable, older checkpoint
	for cause, spoil := range map[string]func(e *entry, older, last []byte){
		"is empty":    func(e *entry, _, _ []byte) { e.set(nil, nil) },
		"truncated":   func(e *entry, _, last []byte) { e.set(last[:len(last)/2], nil) },
		"damaged":     func(e *entry, _, _ []byte) { e.set([]byte("something else"), nil) },
		"bind a Role": func(e *entry, _, last []byte) { e.set(last, forbidden) },
		outdated:      func(e *entry, older, _ []byte) { e.set(older, nil) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPods(t)
			p.fill(10)
			p.stop("a", "b", "c")
			_, older := p.secret.state()
			p = p.replace("d")
			p.stop("d")
			_, last := p.secret.state()
			spoil(p.secret, older, last)
			p = p.replace("e", "f")
			if cause == outdated {
				p.expect([]int{7}, 10, cause)
			} else {
				p.expect(nil, 0, cause)
			}
		})
	}
}

func TestAClusterWithoutTheRoleRunsAndReportsItsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPods(t)
		p.secret.set(nil, fmt.Errorf("fix: bind a Role: %w", witness.ErrDenied))
		p = p.replace("a", "b")
		if failure := p.checkpointers["a"].Failure(); failure != "" {
			t.Errorf("without state: %s", failure)
		}
		p.fill(10)
		if failure := p.checkpointers["a"].Failure(); !strings.Contains(failure, "bind a Role") {
			t.Errorf("the failure is %q", failure)
		}
		p.stop("a", "b")
		p = p.replace("c")
		p.expect(nil, 0, "bind a Role")

		p.secret.set(nil, nil)
		p.fill(10)
		time.Sleep(2 * storeEvery)
		if _, data := p.secret.state(); data == nil || p.checkpointers["c"].Failure() != "" {
			t.Errorf("with the Role, the Secret has %d bytes, and the failure is %q", len(data), p.checkpointers["c"].Failure())
		}
	})
}

func TestOnlyANewClusterWaitsForTheAPIServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, down := newPods(t), errors.New("no answer")
		p.fill(10)
		p.stop("a", "b", "c")
		_, data := p.secret.state()
		p.secret.set(data, down)
		p = p.replace("d")
		if waiting := p.checkpointers["d"].Waiting(); !strings.Contains(waiting, "no answer") {
			t.Errorf("it waits for %q", waiting)
		}
		p.secret.set(data, nil)
		time.Sleep(2 * pollEvery)
		p.expect([]int{7}, 10, "")

		p.secret.set(data, down)
		p.reassign("d", "e")
		p.add("e")
		if waiting := p.checkpointers["e"].Waiting(); waiting != "" {
			t.Error(waiting)
		}
	})
}

func TestAnIdleClusterWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPods(t)
		time.Sleep(time.Minute)
		if p.secret.version+p.manifest.version != 0 {
			t.Error("a cluster without state has written")
		}
		p.fill(10)
		before, _ := p.secret.state()
		time.Sleep(2 * recheckEvery)
		if after, _ := p.secret.state(); after != before {
			t.Errorf("the Secret went from version %s to %s", before, after)
		}
		p.secret.set(nil, nil)
		time.Sleep(2 * recheckEvery)
		if _, data := p.secret.state(); data == nil {
			t.Error("an emptied Secret was not written again")
		}
	})
}

func TestCountsAreLeftOutBeforeOverridesAndLeaveAGap(t *testing.T) {
	now := time.Now()
	s := checkpoint{Header: Header{Cluster: "shop"}, CheckpointState: CheckpointState{Version: 1}, until: map[string]time.Time{durable.KeyCounts: now.Add(time.Hour), durable.Overrides: durable.Forever}}
	for _, name := range append(slices.Repeat([]string{durable.KeyCounts}, 12), durable.Overrides) {
		data := make([]byte, 100<<10)
		rand.Read(data)
		s.needed = append(s.needed, Chunk{Kind: name, Data: data})
	}
	s.fit(now, []string{durable.Overrides, durable.KeyCounts}, witness.SnapshotMax)
	data, err := s.encode()
	if err != nil || len(data) > witness.SnapshotMax {
		t.Fatal(len(data), err)
	}
	var r witnessState
	if r.stored, err = decodeCheckpoint(data, "shop"); err != nil || len(r.stored.needed) != 9 || r.stored.needed[0].Kind != durable.Overrides {
		t.Fatal(len(r.stored.needed), err)
	}
	kinds := []kind{{Description: durable.Description{Name: durable.Overrides}}, {Description: durable.Description{Name: durable.KeyCounts, Copies: 2}}}
	if gaps := r.gaps(now, now, kinds, "the Secret"); len(gaps) != 1 || gaps[0].Kind != durable.KeyCounts {
		t.Errorf("the gaps are %+v", gaps)
	}
}

func TestAChunkThatFitsOnlyCompressedDoesNotFailTheSave(t *testing.T) {
	s := checkpoint{until: map[string]time.Time{durable.Bill: durable.Forever}}
	s.needed = []Chunk{{Kind: durable.Bill, Data: make([]byte, MaxChunk+1)}, {Kind: durable.Bill, Data: []byte("small")}}
	s.fit(time.Now(), nil, witness.SnapshotMax)
	if _, err := s.encode(); err != nil || len(s.needed) != 1 || len(s.lacks) != 1 {
		t.Errorf("%d chunks are kept, with the lacks %v: %v", len(s.needed), s.lacks, err)
	}
}

func TestTheCheckpointDoesNotGrowWhileNodesAreUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPods(t)
		p.fill(12)
		p.kill("b")
		p.kill("c")
		time.Sleep(20 * storeEvery)
		_, data := p.secret.state()
		s, err := decodeCheckpoint(data, "shop")
		if got := len(dataOf(s.chunks(), durable.KeyCounts)); err != nil || got != 12 {
			t.Errorf("the checkpoint has %d chunks for 12 counts: %v", got, err)
		}
	})
}

// The time of the checkpoint is where the gap begins if all nodes are then lost.
func TestACheckpointWithoutSomeCountsKeepsTheTimeOfTheLastWholeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPods(t)
		p.fill(12)
		p.addUnshared("c", 20)
		unsaved := time.Now()
		p.kill("b")
		p.kill("c")
		p.addUnshared("a", 21)
		time.Sleep(20 * storeEvery)
		_, data := p.secret.state()
		s, err := decodeCheckpoint(data, "shop")
		if got := len(dataOf(s.chunks(), durable.KeyCounts)); err != nil || got != 13 || s.Taken.After(unsaved) {
			t.Errorf("the checkpoint has %d counts as of %v, and lacks one from %v: %v", got, s.Taken, unsaved, err)
		}
	})
}
