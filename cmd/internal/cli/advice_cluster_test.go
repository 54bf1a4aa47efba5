//go:build slow

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/rig"
)

const (
	strictKeys = "key_limits: [{name: k, per: {header: X-Key}, limit: 3/month, strict: true}]" + memberListener
	automatic  = "nodes: auto\nmembership: {founder: "
)

func TestTheSameFilesAtAllNodesEndTheirAlarm(t *testing.T) {
	const right = "search " + teamKey
	file := memberHead + twoNodes + `prices: {models: {m: {input: 1, output: <<1NODE|10>>}}}
budgets: [{name: words, limit: 1G tokens/s}]
key_limits: [{name: k, per: {host: true}, limit: 3/hour, match: {method: [GET]}, keys_file: "DIR.hosts"}, {name: spend, per: {tenant: true}, limit: <<$3|$$3>>/day, match: {method: [POST]}}]` +
		memberListener + `auth: {key_file: "DIR.teams", isolate: false}
    default: {budget: words}
    charges: [{budget: words, measure: llm-tokens}]`
	withMembers(t, func(m *members) {
		write := func(node int, teams, hosts string) {
			for path, text := range map[string]string{"DIR.teams": teams, "DIR.hosts": hosts} {
				if err := os.WriteFile(m.fileFor(node, path), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		write(0, right, "shop.example,5/hour")
		write(1, right+"\nrevoked "+otherKey, "shop.example,50/hour")
		m.found(unedited(file), 0, 1)
		m.await(1, "status", "copy the right auth.key_file to all nodes")
		m.await(1, "status", "give all nodes the same file, and name it")
		write(1, right, "shop.example,5/hour")
		m.at[1].reload(m.fileFor(1, edited(m.t, file, "give all nodes the same prices", m.at[1].status())))
		time.Sleep(noticeTime)
		m.wantGone("ALARM", 0, 1)
		call := withKey(teamKey, 3)
		call.request, call.atMost = strings.Replace(call.request, "GET /", "POST /v1/chat/completions?tokens=100000", 1), 4
		m.at[1].judge(withKey(otherKey, 0), withKey(teamKey, 5), call)
		m.at[0].judge(withKey(teamKey, 0))
	})
}

func TestAnyApplyEndsTheAlarmOfADroppedChange(t *testing.T) {
	for name, wanted := range map[string]int{"the dropped limit": 30, "the limit in force": 20} {
		t.Run(name, func(t *testing.T) {
			withMembers(t, func(m *members) {
				limit := func(perSecond int) string {
					return fileOf(t, fmt.Sprintf("budgets: [{name: api, limit: %d/s}]", perSecond))
				}
				m.found(memberHead+twoNodes+tenASecond, 0, 1)
				m.cutOff(1)
				m.at[0].pipe("", "apply", "-f", limit(20), "--yes")
				m.at[1].pipe("", "apply", "-f", limit(30), "--yes")
				m.cutOff()
				m.await(1, "status", "apply the configuration that you want. Any subak apply ends this alarm")
				m.run(1, "apply", "-f", limit(wanted), "--yes", "--wait")
				m.wantGone("ALARM", 0, 1)
				m.wantRate(wanted, 0, 1)
			})
		})
	}
}

func TestEachFixForStrictLimitsThatRefuseAllEndsItsAlarm(t *testing.T) {
	const file = memberHead + threeNodes + strictKeys
	for name, follow := range map[string]func(*members){
		"no majority": func(m *members) {
			m.at[1].stop()
			m.at[2].stop()
			m.await(0, "status", "strict key limits refuse every request.*start the missing nodes")
			m.start(file, 1, 2)
		},
		"missing counts": func(m *members) {
			m.kill(2)
			m.destroy(1)
			m.start(file, 1)
			m.await(0, "status", "strict key limits refuse requests.*see subak loss list, and run subak loss accept")
			m.at[0].judge(paced("new", 1, 0))
			time.Sleep(2 * noticeTime)
			listed := regexp.MustCompile(`(?m)^(\S+)  open`).FindAllStringSubmatch(m.at[0].pipe("", "loss", "list"), -1)
			for _, loss := range listed {
				m.run(0, "loss", "accept", loss[1])
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withMembers(t, func(m *members) {
				m.found(file, 0, 1, 2)
				m.at[0].judge(paced("spent", 5, 3))
				follow(m)
				time.Sleep(10 * time.Second)
				m.wantGone("strict key limits refuse", 0, 1)
				m.wantGone("loss accept", 0, 1)
				m.at[1].judge(paced("spent", 5, 0), paced("new", 5, 3))
			})
		})
	}
}

func TestASnapshotAndAnAcceptedLossEndItsAlarm(t *testing.T) {
	file := strings.Replace(memberHead, "cluster: {", "cluster: {single: true, ", 1) + "nodes: [{name: n0}]\n" + "key_limits: [{name: k, per: {header: X-Key}, limit: 3/month}]" + memberListener
	withMembers(t, func(m *members) {
		snapshot := filepath.Join(t.TempDir(), "snapshot")
		m.found(file, 0)
		m.at[0].judge(paced("spent", 5, 3))
		m.run(0, "snapshot", "save", snapshot)
		m.kill(0)
		m.at[0].must(os.RemoveAll(filepath.Join(m.dirs[0], "keys")))
		m.start(file, 0)
		m.awaitReady(0)
		advised := regexp.MustCompile(`if a snapshot has the missing data, restore it; then run subak loss accept ([\w-]+)`).FindAllStringSubmatch(m.at[0].status(), -1)
		if advised == nil {
			m.t.Fatal(m.at[0].status())
		}
		m.run(0, "snapshot", "restore", snapshot)
		for _, loss := range advised {
			m.run(0, "loss", "accept", loss[1])
		}
		m.wantGone("ALARM", 0)
		m.at[0].judge(paced("spent", 5, 0), paced("new", 5, 3))
	})
}

func TestEachFixForALostMajorityRestoresTheLimits(t *testing.T) {
	const limits = "key_limits: [{name: k, per: {header: X-Key}, limit: 3/month, match: {header: {X-Key: '*'}}}]\n" + tenASecond
	for name, c := range map[string]struct {
		file   string
		nodes  []int
		follow func(m *members, file string) (running []int)
	}{
		"one of two": {automatic + "n0}\n", []int{0, 1}, func(m *members, file string) []int {
			m.destroy(1)
			m.await(0, "status", "If n1 is gone, start a node with that name, on any machine")
			m.start(strings.Replace(file, "10.0.0.NODE", "10.0.0.9", 1), 1)
			return []int{0, 1}
		}},
		"their directories": {automatic + "n0}\n", []int{0, 1, 2}, func(m *members, file string) []int {
			m.kill(1, 2)
			m.await(0, "status", "start them again with their data directories")
			m.start(file, 1, 2)
			return []int{0, 1, 2}
		}},
		"a snapshot": {automatic + "n0}\n", []int{0, 1, 2}, func(m *members, file string) []int {
			snapshot := filepath.Join(m.t.TempDir(), "snapshot")
			m.destroy(1, 2)
			m.await(0, "status", "If their disks are lost, run subak snapshot save")
			m.await(0, "snapshot save "+snapshot, "^exit 1 saved .* complete no")
			m.destroy(0)
			m.found(file, 0, 1, 2)
			m.run(0, "snapshot", "restore", snapshot)
			return []int{0, 1, 2}
		}},
		"regroup": {automatic + "n0, without_majority: regroup, remove_after: 10s}\n", []int{0, 1, 2}, func(m *members, _ string) []int {
			m.destroy(1, 2)
			m.await(0, "status", "If they are gone, .*when no majority has been reachable for 10s")
			time.Sleep(30 * time.Second)
			return []int{0}
		}},
	} {
		if !tier.Full() && name != "a snapshot" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			withMembers(t, func(m *members) {
				file := memberHead + c.file + limits
				m.found(file, c.nodes...)
				time.Sleep(10 * time.Second)
				m.at[0].judge(paced("spent", 5, 3))
				running := c.follow(m, file)
				m.awaitReady(running...)
				time.Sleep(10 * time.Second)
				m.wantRate(10, running...)
				m.wantGone("cannot be removed", running...)
				m.wantGone("If they are gone", running...)
				m.at[running[len(running)-1]].judge(paced("spent", 5, 0), paced("new", 5, 3))
			})
		})
	}
}

func TestRefusingWithoutAMajorityKeepsAKeyToItsLimit(t *testing.T) {
	for _, kind := range []string{"limit: 6/month, strict", "limit: 1/s, burst: 2, conserved"} {
		t.Run(kind, func(t *testing.T) {
			withMembers(t, func(m *members) {
				file := memberHead + threeNodes + "membership: {without_majority: <<regroup|${1}>>, remove_after: 10s}\nkey_limits: [{name: k, per: {client: true}, " + kind + ": true}]" + memberListener
				file = edited(m.t, file, "does not hold with .*choose (refuse)", checked(t, m.fileFor(0, unedited(file))))
				if said := checked(t, m.fileFor(0, file)); said != "" {
					t.Error(said)
				}
				m.found(file, 0, 1, 2)
				m.cutOff(2)
				time.Sleep(40 * time.Second)
				if strings.Contains(kind, "strict") {
					m.at[0].judge(paced("k", 10, 6))
					m.at[2].judge(paced("k", 10, 0))
				} else {
					m.wantRate(1, 0, 1, 2)
				}
			})
		})
	}
}

func TestAThirdNodeKeepsAStrictLimitServingWhileOneIsDown(t *testing.T) {
	withMembers(t, func(m *members) {
		file := memberHead + "nodes: [{name: n0}, {name: n1}<<|, {name: n2}>>]\n" + strictKeys
		file = edited(m.t, file, "run three", checked(t, m.fileFor(0, unedited(file))))
		if said := checked(t, m.fileFor(0, file)); said != "" {
			t.Error(said)
		}
		m.found(file, 0, 1, 2)
		m.at[0].judge(paced("k", 1, 1))
		m.kill(0)
		time.Sleep(noticeTime)
		m.at[1].judge(paced("k", 5, 2))
		m.at[2].judge(paced("k", 5, 0))
	})
}

// meeting starts the cluster of n0 and n1 with 10/s, and that of n2 and n3 with 20/s. They have one name and
// key, and a wrong seed lets them meet. roster has A and B in place of a cluster's nodes.
func meeting(m *members, roster string) (files [2]string) {
	for i := range files {
		a, b := fmt.Sprint(2*i), fmt.Sprint(2*i+1)
		files[i] = strings.NewReplacer("10.0.0.0:", "10.0.0."+a+":", "10.0.0.1:", "10.0.0."+b+":", "nA", "n"+a, "nB", "n"+b, "10/s", fmt.Sprint(10*(i+1), "/s")).
			Replace(memberHead + roster + tenASecond)
		m.found(files[i], 2*i, 2*i+1)
	}
	m.at[2].reload(m.fileFor(2, strings.Replace(files[1], "seeds: [", `seeds: ["10.0.0.0:7946", `, 1)))
	return files
}

// separate makes a new cluster of two nodes, and checks that each cluster then has its own limit.
func separate(m *members, files [2]string, which int) {
	nodes := []int{2 * which, 2*which + 1}
	for _, node := range nodes {
		m.at[node].stop()
		delete(m.dirs, node)
	}
	m.found(strings.NewReplacer("name: shop", "name: staging", "SECRET", rig.NewKey()).Replace(files[which]), nodes...)
	time.Sleep(30 * time.Second)
	m.wantGone("ALARM", 0, 1, 2, 3)
	m.wantRate(10, 0, 1)
	m.wantRate(20, 2, 3)
}

func TestEachFixForAMergeRestoresTheLimits(t *testing.T) {
	merge := func(m *members, advice string) (files [2]string, loser int) {
		files = meeting(m, automatic+"nA}\n")
		time.Sleep(20 * time.Second)
		found := m.await(0, "status", `At n(\d), n\d: .*merged into another.*`+advice)
		return files, boolToInt(found[1] == "2")
	}
	withMembers(t, func(m *members) {
		files, loser := merge(m, "stop the nodes that have this alarm, and repeat their first start with new data directories and their own cluster.name and gossip key")
		separate(m, files, loser)
	})
	if !tier.Full() {
		return
	}
	withMembers(t, func(m *members) {
		files, loser := merge(m, "to restore the limits for all nodes, run subak apply -f FILE --revert")
		m.run(2*loser, "apply", "-f", fileOf(t, m.fileFor(2*loser, files[loser])), "--revert", "--yes", "--wait")
		m.wantGone("ALARM", 0, 2)
		m.wantRate(10*(loser+1), 0, 1, 2, 3)
	})
}

func TestEachFixForASecondClusterEndsItsAlarm(t *testing.T) {
	const listed = "nodes: [{name: nA}, {name: nB}]\n"
	withMembers(t, func(m *members) {
		files := meeting(m, listed)
		m.await(0, "status", "If they must be a separate cluster, make that a first start, with their own cluster.name and gossip key")
		separate(m, files, 1)
	})
	if !tier.Full() {
		return
	}
	withMembers(t, func(m *members) {
		files := meeting(m, listed)
		m.await(0, "status", "save a snapshot of the wrong nodes, and restart them with new data directories")
		m.run(2, "snapshot", "save", filepath.Join(t.TempDir(), "snapshot"))
		m.destroy(2, 3)
		joined := strings.Replace(files[0], "{name: n1}", "{name: n1}, {name: n2}, {name: n3}", 1)
		m.start(joined, 2, 3)
		m.run(0, "apply", "-f", fileOf(t, m.fileFor(0, joined)), "--yes")
		m.awaitReady(2, 3)
		m.wantGone("ALARM", 0, 2)
		m.wantRate(10, 0, 1, 2, 3)
	})
}

func TestKeyLimitsInPlaceOfManySlowBudgetsEndTheirAlarm(t *testing.T) {
	const count = 20
	var budgets, limits, rules []string
	for i := range count {
		budgets = append(budgets, fmt.Sprintf("{name: b%d, limit: 6/min}", i))
		limits = append(limits, fmt.Sprintf("{name: k%d, match: {path: /%[1]d}, per: {path: true}, limit: 6/min}", i))
		rules = append(rules, fmt.Sprintf("{match: {path: /%d}, budget: b%[1]d}", i))
	}
	file := func(asBudgets int) string {
		return memberHead + twoNodes + "budgets: [" + strings.Join(budgets[:asBudgets], ", ") + "]\nkey_limits: [" + strings.Join(limits[asBudgets:], ", ") + "]" +
			memberListener + "on_unknown: allow\n    rules: [" + strings.Join(rules[:asBudgets], ", ") + "]"
	}
	withMembers(t, func(m *members) {
		round := func() (passed int) {
			for node := range 2 {
				n, _ := m.at[node].send(visit{send: count, request: "GET /#", every: 5 * soon})
				passed += n
			}
			return passed
		}
		m.found(file(count), 0, 1)
		for range 10 {
			round()
		}
		m.await(0, "status", "ALARM.*use key limits for some of them")
		for node := range 2 {
			m.at[node].reload(m.fileFor(node, file(count/2)))
		}
		passed := 0
		for range 30 { // a minute
			passed += round()
		}
		m.wantGone("ALARM", 0, 1)
		if passed < 5*count || passed > 12*count {
			t.Errorf("%d limits of 6/min passed %d requests in a minute", count, passed)
		}
	})
}
