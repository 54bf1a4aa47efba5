//go:build slow

package nodes

import (
	"cmp"
	"flag"
	"strconv"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

var (
	oneScript  = flag.String("script", "", "an operator's routine to run instead of the generated ones")
	membership = flag.String("membership", "", "listed or auto: the nodes of all generated routines; by default both occur")
)

func TestGeneratedRoutinesKeepTheLaws(t *testing.T) {
	if *oneScript != "" {
		runScript(t, *oneScript)
		return
	}
	if *membership != "" && *membership != "listed" && *membership != "auto" {
		t.Fatalf("-membership %s: want listed or auto", *membership)
	}
	for seed := *from; seed < *from+cmp.Or(*seeds, tier.Pick[uint64](2, 6, 90)); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			runScript(t, generateScript(seed, *membership))
		})
	}
}

func TestRuleRolloutNeedsAll_LimitsStayWhileAMemberIsDown(t *testing.T) {
	const release = "commit-p-pool P; commit-p-login 20 P"
	for name, script := range map[string]string{
		"no node remembers its old code": "111111 0% P: crash e; " + release + "; crash abcd & return abcd; start e; restart e",
		"it ran the binary":              "111111 0%: become P d; crash e; " + release + "; restart d; start e",
	} {
		t.Run(name, func(t *testing.T) { runScript(t, script) })
	}
}

func TestScriptedRoutinesKeepTheLaws(t *testing.T) {
	for _, tc := range []struct{ name, script string }{
		{"a replica reloads older limits beside other nodes", "152134 0% P: commit-remove c; restart bcd; commit-limit 30 P; restart abce; hup abcd"},
		{"retire a stopped node", "111111 0%: stop e; commit-remove e; reload abcd; advice abcd; restart abcd"},
		{"retire a node that missed a budget", "152134 0%: stop a; become Q e; commit-remove a; reload b; advice b"},
		{"a change just after a reinstall", "322212 0%: become Q dc; commit-q-login Q; restart c; crash b; forget b; reinstall d"},
		{"a new node sees a change that loses", "322212 0%: commit-q-pool 30 F; restart abcde; commit-add f; crash b & reload abcdef; cut ca; start b; install f; quota 1100 c & limit 20 c; commit-rollback F; reload e; reload abcdf; heal"},
		{"a restart beside empty disks", "322212 0%: crash a; limit 20 d; reinstall bc; restart d"},
		{"an untouched file that a reload has overtaken", "152134 0%: commit-add f; restart d; commit-quota 970 F; reload be; hup de"},
		{"a retirement beside an empty disk", "322212 0%: crash b; commit-remove d; commit-remove b; restart ae; forget b; stop d; reinstall ce; restart a"},
		{"add a forgotten node that has later changes", "111111 0%: commit-limit 30; canary-promote c; crash a; cut c & quota 1100 c & limit 50 c & quota 1200 c; forget a; crash c & heal; forget c; limit 80 d; start c; reload bde"},
		{"forget during maintenance", "322211 0%: stop a; crash e; forget e; commit-quota 2000; reload bcd; restart bcd; start a"},
		{"a forgotten machine boots", "111111 0%: cut e; quota 1100 e & quota 1200 e & quota 1300 e & quota 1400 e; crash e & heal; forget e; limit 20 a; quota 2000 a; start e"},
		{"a removal after one that was interrupted", "111111 0%: commit-remove c; crash e & reload a; commit-remove d; reload ab; restart b; start e"},
		{"the node that interrupted a change returns", "111111 0%: commit-remove a; crash e & reload b; cut b; start e"},
		{"it returns while the change cannot finish", "111111 0%: commit-remove a; crash e & reload b; cut b & limit 20 d; start e"},
		{"a change during maintenance", "322211 0%: stop a; quota 2000 b; limit 80 b; start a"},
		{"a raise and restarts during a takeover", "322211 100%: crash a; limit 80 b; restart bcde"},
		{"an old emergency limit returns", "111111 0%: cut e; limit 25 a & limit 10 ae; crash e & heal; limit 50 a; start e"},
		{"a postponed node joins after a forget", "111111 0%: stop e; commit-add f; reload a; forget e; install f"},
		{"deploys under an emergency limit", "111111 0%: limit 17 a; commit-listener; reload abcde; commit-quota 2000; reload abcde"},
		{"a worker reloads its untouched file", "111111 0% P: become Q e; hup e; restart a"},
		{"a reload beside a program's key limit", "111111 0%: become P e; commit-limit 80; reload ab; commit-quota; reload ab"},
		{"a rollout ends after an emergency limit", "111111 0% P: crash e; commit-limit 80 P; restart abcd; limit 10 a; return e; reinstall b; commit-p-pool 20 P; reload abcde; commit-limit 30 P; reload abcde"},
		{"a reload for a certificate after an emergency limit", "111111 0%: commit-limit 80; restart ab; limit 10 c; hup a; reinstall b; hup bc; commit-quota 2000; reload abcde"},
		{"a cut-off node misses a revert", "111111 0% 20: cut e; limit 30 a; commit-bulk 600; commit-quota; reload abcde; commit-bulk 60; commit-quota 1000; reload abcd; heal"},
		{"a bad deploy reaches a cut-off node after its revert", "111111 0%: cut e; quota 900 a; commit-limit 20; reload abcd; commit-revert; reload abcd; commit-revert; reload e; heal"},
		{"a deploy reaches a cut-off node after an emergency limit", "111111 0%: cut e; quota 900 a; commit-limit 30; reload abcd; limit 80 a; reload e; heal; hup abcde"},
		{"a second program declares a budget during an incident", "auto 0% P: limit 10 a; p-pool 10 a; become Q e; commit-p-pool 30 Q; restart e; hup e"},
		{"an unchanged file is applied over a program's value", "111111 0%: become P e; commit-limit 80 P; restart e; hup a; apply a; hup e; become F e; apply a"},
		{"a program's value outlasts its declaration", "111111 0%: become P e; commit-quota 700 P; restart e; commit-quota P; restart e; commit-limit 80; reload a"},
		{"a replica that has added a limit reloads", "111111 0%: become P de; commit-q-pool 30 P; commit-p-pool 80 P; restart d; hup d"},
		{"a retired program declares nothing", "111111 0%: become P e; commit-quota 1000 P; restart e; become F e; apply a; commit-quota; reload a"},
		{"a binary joins programs during an incident", "111111 0% P: commit-limit 80; limit 10 a; become F e; hup e"},
		{"a rollback during an incident", "111111 0%: become P de; commit-limit 80 P; restart d; limit 10 a; restart e; commit-rollback P; restart de"},
		{"an aborted rollout was the last to declare a limit", "111111 0%: become P de; commit-quota 700 P; restart d; commit-quota; reload a; commit-rollback P; restart d"},
		{"a removal reaches the first hosts by restart", "111111 0%: commit-quota; restart a; commit-limit 80; reload ab"},
		{"a cut-off node reloads a value that was waiting", "111111 0%: commit-limit 30; restart ac; cut c; limit 80 b; hup c; heal"},
		{"a month of deploys by restarts", "111111 0%: commit-limit 20; restart abcde; commit-limit 80; restart edcba; commit-quota; restart abcde; commit-add f; install f; restart abcde; commit-remove e; stop e; restart abcdf; commit-limit 20; restart abcdf"},
		{"a stale machine returns", "111111 0%: crash e; commit-limit 20; restart abcd; start e; restart e; stop a; stop b"},
		{"a budget is removed and restored while a machine is down", "111111 0% 1: crash e; commit-bulk; reload abcd; commit-revert; reload abcd; start e"},
		{"restarts roll back a reload at one host", "111111 0%: commit-limit 80; reload a; commit-revert; restart a"},
		{"restarts keep what was applied", "111111 0%: commit-limit 20; apply a; commit-revert; restart abcde; reinstall a"},
		{"restarts do not undo what was applied meanwhile", "111111 0%: commit-limit 80; restart ab; commit-limit 20; apply c; commit-revert; restart cde"},
		{"restarts do not undo a later reload at a machine that has crashed", "111111 0%: commit-limit 80; restart ab; commit-limit 20; reload e; crash e; commit-revert; restart cd"},
		{"restarts roll back to a lower limit under nodes: auto", "auto 0%: commit-limit 80; restart abcde; commit-revert; restart abcde"},
		{"a pin outlasts a deploy and a lost disk", "111111 0%: pin-limit 15 a; commit-limit 80; restart abcde; reinstall a; pin-limit b"},
		{"a replica with an empty disk has the value that a command overrules", "152134 0%: become P be; crash a; limit 10 d; commit-p-login 940 P; reinstall e; p-login 10 b; restart b; start a"},
		{"a node returns with a command that it has undone", "111111 0%: cut d & limit 30 d & limit 50 d; crash d & heal; commit-limit 30; reload ce; start d; reload ab"},
		{"a rollout follows a command at a cut-off node whose epoch loses", "111111 0%: become P ae; cut a; p-login 970 a; commit-p-login 1010 P; restart a; quota 940 e & limit 80 e; heal; restart e"},
		{"a forgotten node returns to members with empty disks", "111111 0%: crash e; cut c & limit 20 c; crash c & heal; forget c; limit 80 d; reinstall ab; start c"},
		{"an untouched reload under a command ends no rollout", "111111 0%: become P ab; commit-limit 20 P; restart a; limit 10 a; hup a; commit-limit 80; reload c; reload b"},
		{"a removal waits at most five minutes after a member's return", "111111 0%: become P ad; commit-p-pool P; restart d; stop e; restart a; wait 120; start e; wait 301"},
		{"a removal beats a raise at a cut-off node", "322212 0%: become Q e; cut c & q-login 1070 c; crash c & heal; limit 30 b; become F be; apply d; start c"},
		{"a removed node ends a pin", "auto 0%: become Q a; pin-q-login 15 c; cut a & q-login 970 a & q-pool 80 a; heal"},
		{"a deploy under a pin meets a command", "152134 0%: become P e; commit-limit 30 P; restart e; become F e; cut d; pin-limit 15 a; apply a; limit 100 d; heal; pin-limit e"},
		{"a forgotten machine boots just after a member", "322212 100%: cut b & limit 80 b & quota 1100 b & limit 90 b & limit 30 b & limit 20 b; crash b & heal; stop a; forget b; commit-remove a; crash e & reload c; restart d; start b"},
		{"a crash interrupts a removal while a new node is missing", "152134 0%: commit-add f; reload c; stop a; commit-remove a; crash b & reload cde"},
		{"one of two members is reinstalled", "auto 0%: stop abc; pin-quota 15 e; reinstall d; install a; pin-quota a"},
		{"a minority restarts after a stop and two crashes", "322212 0%: crash be; stop d; restart ac"},
		{"a replica with old code joins during an interrupted change", "152134 0% P: install f; commit-p-pool P; reload abcde; commit-add f; crash a & reload bcdef; forget a"},
		{"a program's last replica stops during its interrupted removal", "152134 0%: become Q e; commit-remove e; crash d & reload abce; stop e; start d; apply b"},
		{"restarts add a budget while most disks are missing", "111111 0%: crash c; reinstall ab; stop e; commit-q-pool 30 F; restart abd; start e; start c"},
		{"a reload ends a rollout and adds a replica with old code", "152134 0%: become P cd; p-login 970 d; crash c; forget c; commit-p-login P; start c; reload d"},
		{"a returning replica adds a budget before it merges its change", "111111 100%: become P e; become P a; pin-q-pool 15 a; cut b & quota 1100 a & limit 20 ba; become Q b; crash b & heal; limit 30 a; pin-q-pool e; commit-listener Q; start b"},
		{"one side returns to a value that both have had", "111111 0%: cut b & limit 20 bd; apply b; limit 80 d & limit 20 d; heal"},
		{"half of the members restart alone", "auto 0%: crash d; cut ce; restart e; crash c & start c; heal"},
		{"half of the members lose their disks in a partition", "auto 0%: crash e; hup a; cut cd; restart cd; reinstall ab; heal"},
		{"a change of nodes without state loses", "111111 0%: cut ec; restart ab; quota 1070 a; limit 50 e & quota 970 e; commit-q-pool 30 F; reinstall cdef; crash e & start e; heal"},
		{"a node returns with a change during an unfinished forget", "111111 0%: cut c & limit 100 c; crash d; advice abcdef; crash c & heal; commit-remove d; restart acd; forget d; quota 1100 a; reinstall bef; start c"},
		{"two programs deploy and roll back alone", "auto 0%: become P bc; become Q de; commit-p-login 20 P; restart b; commit-q-pool Q; restart de; restart c; commit-rollback Q; restart de"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			runScript(t, tc.script)
		})
	}
}
