//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests check holds and bans, and version 2 of the epoch, which
// their key limits need.

const (
	limitAPIFile = listed + `
node: {key_wait: 1s}
gossip: {tick: 100ms, term: 1s}
budgets: [{name: origin, limit: 3000/s}]
limit_api: {listen: "$LISTENER"}
`
	// holdLimits has every field and form that needs version 2 of the epoch.
	holdLimits = `
key_limits:
  - {name: export, concurrent: %d}
  - {name: words, limit: 1000/hour}
  - name: login
    per: {header: X-Key}
    match: [{path: /login}, {path: /token, without_header: [Cookie]}]
    limit: 2/hour
    count_status: [401]
    ban: 2h
`
)

func newLimitAPI(t *testing.T, binary string) *gateway {
	g := &gateway{Fleet: fleet.New(t, limitAPIFile+fmt.Sprintf(holdLimits, 1)), t: t}
	g.startListed(binary, first...)
	return g
}

// send returns the status code and the body of the response from a node's listener.
func send(t *testing.T, n *fleet.Node, route, key, body string) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.Listener+path, strings.NewReader(body))
	must(t, err)
	req.Header.Set("Content-Type", "application/json")
	if key != "" {
		req.Header.Set("Authorization", "Bearer "+key)
	}
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp.StatusCode, string(text)
}

// decision is a response of the limit API.
type decision struct {
	Allowed, Open bool
	Used          int
	Cause, Hold   string
}

// decide posts to a route of the limit API. The format is that of the fields of a JSON object.
func decide(t *testing.T, n *fleet.Node, route, format string, args ...any) (d decision) {
	t.Helper()
	code, body := send(t, n, "POST /v1/"+route, "", "{"+fmt.Sprintf(format, args...)+"}")
	if code != http.StatusOK {
		t.Fatalf("%s, version %s, responds to %s with %d %s", n.Name, n.Status().Version, route, code, body)
	}
	must(t, json.Unmarshal([]byte(body), &d))
	return d
}

// A program may take a hold before a deploy and settle it afterwards.
func TestUpgradeSettlesTheHoldsOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	g := newLimitAPI(t, old.binary)
	ams, fra, sin := g.Node("ams"), g.Node("fra"), g.Node("sin")
	for round, binary := range []string{present, old.binary} {
		const export, words = `"name": "export", "key": "k%d", "ttl": "1h"`, `"name": "words", "key": "k%d", "cost": %d, "ttl": "1h", "estimate": %v`
		slot, estimate := decide(t, ams, "limit", export, round), decide(t, ams, "limit", words, round, 500, true)
		byNetwork(g, binary)

		if d := decide(t, fra, "limit", export, round); d.Cause != "concurrent" {
			t.Errorf("%s: beside the held slot, a call gets %+v", binary, d)
		}
		if !decide(t, fra, "renew", `"hold": %q, "ttl": "1h"`, slot.Hold).Open || !decide(t, sin, "settle", `"hold": %q`, slot.Hold).Open {
			t.Errorf("%s does not find the hold of a slot", binary)
		}
		if d := decide(t, fra, "limit", export, round); !d.Allowed {
			t.Errorf("%s: after the slot was freed, a call gets %+v", binary, d)
		}
		for _, want := range []bool{true, false} {
			if got := decide(t, sin, "settle", `"hold": %q, "cost": 70`, estimate.Hold).Open; got != want {
				t.Errorf("%s: the hold of an estimate is open: %v, want %v", binary, got, want)
			}
		}
		if d := decide(t, fra, "limit", words, round, 0, false); d.Used != 70 {
			t.Errorf("%s: the settled key has used %d, want 70", binary, d.Used)
		}
	}
}

// The nodes' files keep one slot for each key, so the nodes know of more slots only from the epoch.
func TestUpgradeKeepsVersion2OfTheEpochAndBans(t *testing.T) {
	old := lastRelease(t)
	for name, by := range map[string]transfer{"disks": byDisks, "network": byNetwork} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newLimitAPI(t, old.binary)
			for round, binary := range []string{present, old.binary} {
				slots, key := round+2, fmt.Sprint("k", round)
				want := g.changeKeyLimits(fmt.Sprintf(holdLimits, slots))
				g.ban(key)
				by(g, binary)
				if binary == present {
					want = awaitFileRecord(g.Fleet, want)
				}
				for _, n := range g.Running() {
					if got := n.Status().Epoch; got != want {
						t.Errorf("%s has the epoch %+v, want %+v", binary, got, want)
					}
					if d := decide(t, n, "limit", `"name": "login", "key": %q`, key); d.Cause != "banned" {
						t.Errorf("%s: a banned key gets %+v", binary, d)
					}
				}
				for i := range slots + 1 {
					if d := decide(t, g.Running()[i%nodes], "limit", `"name": "export", "key": %q`, key); d.Allowed != (i < slots) {
						t.Errorf("%s: with %d slots, call %d gets %+v", binary, slots, i+1, d)
					}
				}
			}
		})
	}
}

const bucketKey, statedKey = `"name": "bucket", "key": "k", "cost": %d`, `"name": "stated", "key": "k", "limit": "5/min"`

// newBansAndBucket starts a cluster in which the key k is banned from login, is blocked under a limit that the
// caller states, and has used 7 tokens of a bucket.
func newBansAndBucket(t *testing.T, old release) *gateway {
	g := &gateway{Fleet: fleet.New(t, limitAPIFile+fmt.Sprintf(holdLimits, 1)+"  - {name: bucket, limit: 10/30d, burst: 10}\n"), t: t}
	g.startListed(old.binary, first...)
	ams := g.Node("ams")
	g.ban("k")
	decide(t, ams, "block", statedKey+`, "ttl": "720h"`)
	decide(t, ams, "limit", bucketKey, 7)
	return g
}

// The new cluster has counted a key under its own secret before it gets the release's secret.
func TestUpgradeRestoresBansAndBucketsIntoAClusterThatHasServed(t *testing.T) {
	old := lastRelease(t)
	g := newBansAndBucket(t, old)
	ams := g.Node("ams")
	bySnapshotAfter(g, present, func() { decide(t, ams, "limit", bucketKey, 1) })
	for _, n := range g.Running() {
		banned, blocked := decide(t, n, "limit", `"name": "login", "key": "k"`), decide(t, n, "limit", statedKey)
		if used := decide(t, n, "limit", bucketKey, 0).Used; banned.Cause != "banned" || blocked.Cause != "banned" || used != 8 {
			t.Errorf("at %s, the keys get %+v and %+v, and the bucket has used %d, want 8", n.Name, banned, blocked, used)
		}
	}
}

// changeKeyLimits applies a file with key limits, and returns the new epoch once it is in force at all nodes.
func (g *gateway) changeKeyLimits(file string) (epoch api.Epoch) {
	ams := g.Node("ams")
	before := ams.Status().Epoch.Version
	_, err := ams.Admin.Change(g.t.Context(), api.ChangeRequest{File: file, Revert: true})
	must(g.t, err)
	for _, n := range g.Running() {
		g.Await(n.Name+" has the change", func() bool { epoch = n.Status().Epoch; return epoch.Version > before && epoch.Active })
	}
	return epoch
}

// ban fails the two logins that a key is allowed, and tries a third.
func (g *gateway) ban(key string) {
	ams := g.Node("ams")
	login := func() decision { return decide(g.t, ams, "limit", `"name": "login", "key": %q`, key) }
	for range 2 {
		decide(g.t, ams, "settle", `"hold": %q, "status": 401`, login().Hold)
	}
	if d := login(); d.Allowed {
		g.t.Fatalf("a third login gets %+v", d)
	}
}
