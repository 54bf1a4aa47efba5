//go:build slow

package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/doctor"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/config"
)

// examined returns the warnings and failures of one of doctor's checks. The cancelled context leaves the network out.
func examined(t *testing.T, file, check string) (said string) {
	cfg, err := config.Parse("subak.yaml", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range doctor.Examine(ctx, cfg, doctor.Options{}) {
		if c.Name == check && c.Verdict != doctor.OK {
			said += c.Words + "; fix: " + c.Fix + "\n"
		}
	}
	return said
}

func TestEachFixForGossipKeepsOtherNodesOut(t *testing.T) {
	const ownKey = `keys: ["SECRET"]`
	const ofExample = "c3ViYWsgZXhhbXBsZSBrZXk6IHJlcGxhY2UgdGhpcyE="
	const addFile = "write the output of subak keygen to a file, and name that in gossip.key_file"
	key := strings.TrimSpace(subak(t, nil, "keygen").out)
	withFile := fmt.Sprintf("<<keys: []|key_file: %q>>", fileOf(t, key))
	for name, c := range map[string]struct{ keys, roster, advice string }{
		"an automatic roster": {withFile, automatic + "n0}\n", addFile},
		"a list":              {withFile, threeNodes, addFile},
		"the example's key":   {"keys: [<<" + ofExample + "|" + key + ">>]", threeNodes, "make one with subak keygen"},
	} {
		if !tier.Full() && name != "a list" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			withMembers(t, func(m *members) {
				file := strings.Replace(memberHead, ownKey, c.keys, 1) + c.roster + tenASecond
				fixed := edited(m.t, file, c.advice, checked(m.t, m.fileFor(0, unedited(file))))
				if said := checked(m.t, m.fileFor(0, fixed)); strings.Contains(said, "gossip") {
					m.t.Errorf("after the fix: %s", said)
				}
				m.found(fixed, 0, 1, 2)
				m.start(strings.Replace(unedited(file), "{name: n2}", "{name: n2}, {name: n3}", 1), 3)
				time.Sleep(10 * time.Second)
				m.at[3].pipe("", "limit", "api", "1000/s")
				m.at[3].judge(visit{send: 10, request: "GET /", every: soon})
				m.wantGone("n3", 0)
				m.wantRate(10, 0, 1, 2)
			})
		})
	}
}

func TestTheFixForAnOpenAdminAPIKeepsTheLimits(t *testing.T) {
	open := fmt.Sprintf(`"0.0.0.0:7947", <<insecure: true|token_file: %q>>`, fileOf(t, teamKey))
	file := strings.NewReplacer(`"127.0.0.1:900NODE"`, open, "cluster: {", "cluster: {single: true, ").Replace(memberHead) + "nodes: [{name: n0}]\n" + tenASecond
	withMembers(t, func(m *members) {
		file = edited(m.t, file, "open to the network without a token.*set admin.token_file", checked(m.t, m.fileFor(0, unedited(file))))
		if said := checked(m.t, m.fileFor(0, file)); said != "" {
			m.t.Error(said)
		}
		m.start(strings.Replace(file, "0.0.0.0:7947", "127.0.0.1:7947", 1), 0) // a virtual node listens only on loopback
		m.awaitReady(0)
		m.await(0, "freeze", "401")
		m.await(0, "limit api 1000/s", "401")
		m.wantRate(10, 0)
	})
}

func TestEachFixForATakeoverKeepsTheLimitWhenANodeFails(t *testing.T) {
	for name, c := range map[string]struct {
		roster, advice string
		others         []int
	}{
		"two nodes":     {"{name: n0}, {name: n1}<<|, {name: n2}>>", "add a third node", []int{1, 2}},
		"four nodes":    {"{name: n0}, {name: n1}, {name: n2}<<, {name: n3}|>>", "use an odd number of nodes, and keep", []int{1, 2}},
		"less weight":   {"{name: n0<<, weight: 8|>>}, {name: n1}, {name: n2}", "give it less weight", []int{1, 2}},
		"several nodes": {"{name: n0<<, weight: 3|}, {name: n3}, {name: n4>>}, {name: n1}, {name: n2}", "run several nodes in its place", []int{1, 2, 3, 4}},
	} {
		if !tier.Full() && name != "four nodes" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			withMembers(t, func(m *members) {
				file := memberHead + "nodes: [" + c.roster + "]\n" + strings.Replace(tenASecond, "10/s", "10/s, takeover: 100%", 1)
				onThisMachine := func(file string) string { return strings.ReplaceAll(m.fileFor(0, file), "10.0.0.", "127.0.0.") }
				file = edited(m.t, file, c.advice, examined(m.t, onThisMachine(unedited(file)), "takeover"))
				if said := examined(m.t, onThisMachine(file), "takeover"); said != "" {
					m.t.Errorf("after the fix: %s", said)
				}
				m.found(file, append(c.others, 0)...)
				m.kill(0)
				time.Sleep(15 * time.Second)
				m.wantRate(10, c.others...)
			})
		})
	}
}
