package cli

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// initialized runs subak init, and returns its warnings as one line, and its file.
func initialized(t *testing.T, flags ...string) (said, file string) {
	said = strings.Join(strings.Fields(subak(t, nil, append([]string{"init", "--backend=http://127.0.0.1:9000"}, flags...)...).err), " ")
	return said, strings.Replace(contentOf(t, "subak.yaml"), "requests: refused", "requests: none", 1) // it would go to the test's output
}

func TestTheFixForATeamWithSpacesLeavesOneTeam(t *testing.T) {
	t.Chdir(t.TempDir())
	said, file := initialized(t, "--job=gateway", "--teams=data science")
	name := edited(t, "<<|${1}>>", `write (\S+) in place of each of their names in teams.txt`, said)
	teams := regexp.MustCompile(`(?m)^(data|science) `).ReplaceAllString(contentOf(t, "teams.txt"), name+" ")
	if err := os.WriteFile("teams.txt", []byte(teams), 0o600); err != nil {
		t.Fatal(err)
	}
	file = strings.Replace(file, "${env:OPENAI_API_KEY}", "sk-0a1b2c3d4e5f6a7b", 1)
	file = strings.Replace(file, "    wait: 4m\n", "", 1) + "key_limits: [{name: k, per: {tenant: true}, limit: 3/hour}]\n"
	keys := regexp.MustCompile(`sk-team-\w+`).FindAllString(teams, -1)
	withWholeFile(t, "", file, func(s site) {
		const call = "POST /v1/chat/completions?tokens=10|Authorization: Bearer "
		s.judge(visit{send: 2, request: call + keys[0], passes: 2}, visit{send: 5, request: call + keys[1], passes: 1})
	})
}

func TestAnOldDataDirectoryKeepsItsCountsUnlessItIsMovedAway(t *testing.T) {
	for moved, left := range map[bool]int{true: 5, false: 2} {
		t.Run(fmt.Sprint("moved: ", moved), func(t *testing.T) {
			t.Chdir(t.TempDir())
			_, old := initialized(t, "--job=per-key", "--each=3/month")
			withWholeFile(t, "", old, func(s site) {
				s.judge(visit{send: 10, request: "GET /|X-Api-Key: a", passes: 3})
				said, file := initialized(s.t, "--job=per-key", "--each=5/month", "--force")
				edited(s.t, "<<|>>", "stop them and move it away", said)
				time.Sleep(time.Minute)
				s.endpoint.Kill()
				time.Sleep(time.Minute)
				if moved {
					s.must(os.Rename("data", "old"))
					if again, _ := initialized(s.t, "--job=per-key", "--each=5/month", "--force"); again != "" {
						s.t.Errorf("after the fix: %s", again)
					}
				}
				s.virtualNode = startVirtualNode(s.t, s.network, time.Now().Add(-2*time.Hour), file)
				s.await(func() string { return s.pipe("", "health") }, `^exit 0`)
				time.Sleep(noticeTime)
				s.judge(visit{send: 10, request: "GET /|X-Api-Key: a", passes: left}, visit{send: 10, request: "GET /|X-Api-Key: c", passes: 5})
			})
		})
	}
}
