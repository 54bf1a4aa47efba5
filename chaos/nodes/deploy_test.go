package nodes

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

// deployment is three machines that get their file by copies, and never the flag --bootstrap.
type deployment struct{ apiCluster }

const (
	allThree   history.Set = 7
	autoRoster             = "nodes: auto\nmembership: {without_majority: regroup}\n"
	// objection begins a failure in the form that chaos/mutants reads.
	objection = `checker "deployment" objects at a peak of 0 ppm: `
)

func withDeployment(t *testing.T, roster string, test func(deployment)) {
	t.Parallel()
	withAPICluster(t, roster, func(c apiCluster) { test(deployment{c}) })
}

func limitOf(rate int) string { return fmt.Sprintf("budgets: [{name: api, limit: %d/s}]\n", rate) }

func (d deployment) fileAt(machine int, limits string) string {
	return strings.Replace(d.file(apiSection(machine)+limits), ", state: new", "", 1)
}

func (d deployment) start(nodes history.Set, limits string) {
	for machine := range nodes.Each {
		d.Start(machine, d.fileAt(machine, limits))
	}
	time.Sleep(40 * time.Second)
}

// restart is a rolling restart.
func (d deployment) restart(nodes history.Set, limits string) {
	for machine := range nodes.Each {
		d.Stop(history.One(machine))
		d.start(history.One(machine), limits)
	}
}

func (d deployment) reload(nodes history.Set, limits string) {
	for machine := range nodes.Each {
		d.Reload(machine, d.fileAt(machine, limits))
		time.Sleep(5 * time.Second)
	}
}

func (d deployment) status(machine int) api.Status { return d.processes[machine].node.Status() }

// expectRate floods the nodes, and counts what they admit once their buckets are empty.
func (d deployment) expectRate(nodes history.Set, want int) {
	d.t.Helper()
	d.expectRateOf(nodes, want, func(machine int) bool { return d.call(machine, "limit", `{"budget":"api","wait":"0s"}`).Allowed })
}

// expectRateOf is like expectRate, for any kind of request.
func (d deployment) expectRateOf(nodes history.Set, want int, isAdmitted func(machine int) bool) {
	d.t.Helper()
	const perSecond, counted = 50, 4
	admitted := 0
	for step := range (3 + counted) * perSecond {
		time.Sleep(time.Second / perSecond)
		for machine := range nodes.Each {
			if isAdmitted(machine) && step >= 3*perSecond {
				admitted++
			}
		}
	}
	if admitted < counted*want*9/10 || admitted > counted*want+3 {
		d.t.Errorf(objection+"the nodes admit %.1f/s, want %d/s", float64(admitted)/counted, want)
	}
}

// expectProblem checks what makes subak status exit with 1. An empty text means that there is no problem.
func (d deployment) expectProblem(machine int, want string) {
	d.t.Helper()
	if got := strings.Join(d.status(machine).Reload.Problems, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
		d.t.Errorf("%s has the problem %q, want %q", history.Name(machine), got, want)
	}
}

func (d deployment) expectReason(machine int, ready bool, want string) {
	d.t.Helper()
	if s := d.status(machine); s.Ready != ready || !strings.Contains(s.Reason, want) {
		d.t.Errorf(objection+"%s is ready: %v, because %q; want %v and %q", s.Node, s.Ready, s.Reason, ready, want)
	}
}

func TestRuleFilesAgree_TheLastRestartAppliesAFileAndItsRollback(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.restart(nodeA|nodeB, limitOf(15))
		d.expectRate(allThree, 30)
		d.expect("who has the file", fmt.Sprint(d.status(2).ChangedFile), "&{[a b] [c]}")
		d.restart(nodeC, limitOf(15))
		d.expectRate(allThree, 15)
		d.restart(allThree, limitOf(30))
		d.expectRate(allThree, 30)
		d.expectProblem(0, "")
	})
}

func TestRuleFilesAgree_AStaleMachineChangesNothingEvenAlone(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.Kill(nodeC)
		d.restart(nodeA|nodeB, limitOf(15))
		d.start(nodeC, limitOf(30))
		d.expectRate(allThree, 15)
		d.Kill(nodeA | nodeB)
		time.Sleep(time.Minute)
		d.expectProblem(2, "no majority")
		d.start(nodeA|nodeB, limitOf(15))
		d.expectRate(allThree, 15)
	})
}

func TestANodeThatReturnsWithUndoneCommandsLeavesADeployInForce(t *testing.T) {
	for _, rate := range []int{15, 60} {
		t.Run(fmt.Sprint(rate), func(t *testing.T) {
			withDeployment(t, listedRoster, func(d deployment) {
				d.start(allThree, limitOf(30))
				isolateC := func(cut bool) {
					for other := range 2 {
						d.Cut(other, 2, cut)
						d.Cut(2, other, cut)
					}
				}
				isolateC(true)
				for _, value := range []int{rate, 30} {
					change := &api.LimitChange{Name: "api", Amounts: []string{fmt.Sprint(value, "/s")}}
					_, err := (&operator{cluster: d.virtual}).call(2, "/v1/apply", api.ChangeRequest{Limit: change}, new(api.Change))
					d.check(err)
				}
				d.reload(nodeA|nodeB, limitOf(rate))
				isolateC(false)
				time.Sleep(20 * time.Second)
				d.expectRate(allThree, rate)
			})
		})
	}
}

func TestRuleFilesAgree_TheEndOfARollingRestartKeepsALaterChange(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.restart(nodeA, limitOf(60))
		_, err := (&operator{cluster: d.virtual}).call(1, "/v1/apply", api.ChangeRequest{Name: "f.yaml", File: limitOf(9)}, new(api.Change))
		d.check(err)
		d.restart(nodeB|nodeC, limitOf(60))
		d.expectRate(allThree, 9)
		d.expectProblem(0, "subak apply -f FILE")
	})
}

func TestRuleFilesAgree_TheEndOfARollingRestartKeepsALaterReload(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.restart(nodeA, limitOf(60))
		d.reload(nodeB, limitOf(9))
		d.restart(nodeB|nodeC, limitOf(60))
		d.expectRate(allThree, 9)
		d.expectProblem(0, "subak apply -f FILE")
	})
}

func TestRuleFilesAgree_ARestartRollsBackAReloadUnlessTheMachineIsNew(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.reload(nodeA, limitOf(15))
		d.restart(nodeA, limitOf(30))
		d.expectRate(allThree, 30)
		d.reload(nodeA, limitOf(9))
		d.Kill(nodeA)
		d.check(os.RemoveAll(d.DataDir(0)))
		d.start(nodeA, limitOf(30))
		d.expectRate(allThree, 9)
		d.expectProblem(0, "subak apply -f FILE")
	})
}

func TestRestartsAddANodeAgainThatWasForgotten(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.Kill(nodeC)
		time.Sleep(2 * time.Minute)
		_, err := (&operator{cluster: d.virtual}).call(0, "/v1/apply", api.ChangeRequest{Forget: []string{"c"}}, new(api.Change))
		d.check(err)
		without := deployment{apiCluster{d.virtual, "nodes: [{name: a}, {name: b}]\n"}}
		without.restart(nodeA|nodeB, limitOf(30))
		d.restart(nodeA|nodeB, limitOf(30))
		d.start(nodeC, limitOf(30))
		d.expectReason(2, true, "configuration in force")
	})
}

func TestRuleFilesAgree_AnOldImageRaisesNoLimitWithoutAReload(t *testing.T) {
	withDeployment(t, autoRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.restart(allThree, limitOf(15))
		d.expectRate(allThree, 15)
		d.restart(allThree, limitOf(30))
		d.expectRate(allThree, 15)
		d.expectProblem(1, "reload one node")
		d.reload(nodeB, limitOf(30))
		d.expectRate(allThree, 30)
		d.expectProblem(0, "")
	})
}

func TestRuleAllEmpty_ListedNodesFormAClusterOnceAllRunWithOneFile(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(nodeA|nodeB, limitOf(30))
		d.expectReason(0, false, "start c.")
		d.start(nodeC, limitOf(60))
		d.expectReason(0, false, "that is not so at c")
		d.restart(nodeC, limitOf(30))
		d.expectRate(allThree, 30)
		d.expect("status says that the cluster started empty", d.status(1).StartedEmpty, true)
	})
}

func TestRuleAllEmpty_NodesWithDamagedStateFormNoCluster(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.Stop(allThree)
		for machine := range allThree.Each {
			for _, name := range []string{"state.json", "state.json.spare"} {
				d.check(os.WriteFile(filepath.Join(d.DataDir(machine), name), []byte("{"), 0o600))
			}
		}
		d.start(allThree, limitOf(30))
		d.expectReason(0, false, "no epoch yet")
	})
}

func TestRuleAllEmpty_ANodeThatLostItsDiskJoinsTheRunningOnes(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.Kill(nodeA)
		d.check(os.RemoveAll(d.DataDir(0)))
		d.start(nodeA, limitOf(60))
		d.expectRate(allThree, 30)
		d.expect("status says that the cluster started empty", d.status(0).StartedEmpty, false)
	})
}

func TestARenamedBudgetServesAgainAfterARollbackWithAMachineDown(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.Kill(nodeC)
		time.Sleep(10 * time.Second)
		d.reload(nodeA|nodeB, strings.Replace(limitOf(30), "api", "renamed", 1))
		d.reload(nodeA|nodeB, limitOf(30))
		d.expectRate(nodeA|nodeB, 20)
		d.expectProblem(0, "")
	})
}

func TestListenersServeARenamedBudgetThroughoutItsDeploy(t *testing.T) {
	for name, deploy := range map[string]func(deployment, history.Set, string){"restarts": deployment.restart, "reloads": deployment.reload} {
		t.Run(name, func(t *testing.T) {
			withDeployment(t, listedRoster, func(d deployment) {
				listener := fmt.Sprintf("listeners: [{name: web, listen: $LISTENER, wait: 0s, budget: api, backends: [{url: %q}]}]\n", d.ServeBackend(http.NotFoundHandler()))
				isForwarded := func(machine int) bool { return d.post("http://"+d.Listener(machine), "").status == http.StatusNotFound }
				d.start(allThree, limitOf(30)+listener)
				for machine := range allThree.Each {
					deploy(d, history.One(machine), strings.ReplaceAll(limitOf(30)+listener, "api", "origin"))
					for other := range allThree.Each {
						if !isForwarded(other) {
							d.t.Errorf("%s refuses a request after the deploy at %s", history.Name(other), history.Name(machine))
						}
					}
					d.expectRateOf(allThree, 30, isForwarded)
				}
				d.expect("alarms", len(d.status(0).Alarms), 0)
			})
		})
	}
}

func TestStatusDoesNotAskToStartANodeThatTheFileRetires(t *testing.T) {
	for name, limits := range map[string]string{
		"a budget":              limitOf(30),
		"a conserved key limit": "key_limits: [{name: user, per: {header: User}, limit: 30/s, burst: 30, conserved: true}]\n",
	} {
		t.Run(name, func(t *testing.T) {
			withDeployment(t, "nodes: [{name: a}, {name: b}, {name: c}]\n", func(d deployment) {
				advice := func() string { return fmt.Sprint(overview.OfStatus(new(d.status(0))).Problems) }
				d.start(allThree, limits)
				d.Stop(nodeC)
				time.Sleep(10 * time.Second)
				if got := advice(); !strings.Contains(got, "Start c again") {
					t.Errorf("while the file lists c, the problems are %s", got)
				}
				deployment{apiCluster{d.virtual, "nodes: [{name: a}, {name: b}]\n"}}.restart(nodeA, limits)
				if got := advice(); strings.Contains(got, "Start c") || !strings.Contains(got, "file removes c") {
					t.Errorf("once the file omits c, the problems are %s", got)
				}
			})
		})
	}
}

func TestStatusNamesAJoiningNodeAmongThoseThatHaveTheFile(t *testing.T) {
	withDeployment(t, "nodes: [{name: a}, {name: b}]\n", func(d deployment) {
		d.start(nodeA|nodeB, limitOf(30))
		grown := deployment{apiCluster{d.virtual, "nodes: [{name: a}, {name: b}, {name: c}]\n"}}
		grown.start(nodeC, limitOf(30))
		grown.restart(nodeA, limitOf(30))
		for machine := range (nodeA | nodeB).Each {
			d.expect("who has the file", fmt.Sprint(d.status(machine).ChangedFile), "&{[a c] [b]}")
		}
	})
}

func TestAChangeThatWouldRefuseEveryRequestIsRefused(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.Kill(nodeB | nodeC)
		time.Sleep(10 * time.Second)
		d.reload(nodeA, strings.Replace(limitOf(30), "api", "renamed", 1))
		d.expectProblem(0, "renamed would admit nothing while b, c cannot be reached")
		d.expectRate(nodeA, 10)
	})
}

func TestANodeThatStopsHandsItsPartOverByDefault(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		d.Stop(nodeC)
		d.expectRate(nodeA|nodeB, 30)
	})
}

func TestOneNodeOfTwoThatHasHandedOverSaysWhyItServesNothing(t *testing.T) {
	withDeployment(t, "nodes: [{name: a}, {name: b}]\n", func(d deployment) {
		d.start(nodeA|nodeB, limitOf(30))
		d.Stop(nodeB)
		d.Kill(nodeA)
		d.start(nodeB, limitOf(30))
		d.expectRate(nodeB, 0)
		d.expectReason(1, false, "once a majority votes for it (1 of 2 votes). Unreachable from this node: a")
		d.start(nodeA, limitOf(30))
		d.expectRate(nodeA|nodeB, 30)
	})
}

func TestBothSidesNameTheKeyWhenAMachineHasMissedItsRotation(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		start := func(nodes history.Set, letter string) {
			for machine := range nodes.Each {
				key := fmt.Sprintf("gossip: {keys: [%s=], ", strings.Repeat(letter, 42)+"A")
				d.Start(machine, strings.Replace(d.fileAt(machine, limitOf(30)), "gossip: {", key, 1))
			}
			time.Sleep(time.Minute)
		}
		start(allThree, "x")
		d.Stop(allThree)
		start(nodeA|nodeB, "y")
		start(nodeC, "x")
		for machine := range allThree.Each {
			if alarms := d.status(machine).Alarms; len(alarms) == 0 || !strings.Contains(alarms[0].Words, "no gossip key in common") {
				t.Errorf("%s has the alarms %v", history.Name(machine), alarms)
			}
		}
		d.expectReason(2, false, "gossip.key_file")
	})
}

func TestANodeThatResumesWithAWrongKeyNamesItAndSaysWhyItIsReady(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		fileWith := func(machine int, letter string) string {
			return strings.Replace(d.fileAt(machine, limitOf(30)), "gossip: {", fmt.Sprintf("gossip: {keys: [%sA=], ", strings.Repeat(letter, 42)), 1)
		}
		for machine := range allThree.Each {
			d.Start(machine, fileWith(machine, "x"))
		}
		time.Sleep(time.Minute)
		d.Kill(nodeC)
		d.Start(2, fileWith(2, "y"))
		time.Sleep(10 * time.Second)
		d.expectReason(2, true, "no gossip key in common")
		d.expectReason(2, true, "serving without its peers")
		d.expectRate(nodeC, 10)
	})
}

func TestPeersFollowANodeThatReturnsToItsFirstAddress(t *testing.T) {
	withDeployment(t, listedRoster, func(d deployment) {
		d.start(allThree, limitOf(30))
		for _, back := range []bool{false, true} {
			d.Kill(nodeC)
			d.Move(2, back)
			d.Start(2, d.fileAt(2, limitOf(30)))
			time.Sleep(2 * time.Second)
		}
		time.Sleep(20 * time.Second)
		for machine := range allThree.Each {
			for _, m := range d.status(machine).Members {
				if !m.Live || m.Name == "c" && m.Address != gossipAddress(2) {
					t.Errorf("%s sees %s at %s, live: %t", history.Name(machine), m.Name, m.Address, m.Live)
				}
			}
		}
	})
}
