//go:build slow

package cli

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// terminal runs commands in a directory, with this test's binary as subak.
type terminal struct {
	*testing.T
	dir, bin string
}

func newTerminal(t *testing.T) terminal {
	term := terminal{t, t.TempDir(), t.TempDir()}
	self, err := os.Executable()
	if err == nil {
		err = os.Symlink(self, filepath.Join(term.bin, "subak"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return term
}

// enter returns the output of a command, or leaves it running if it ends in "&".
func (t terminal) enter(line string) string {
	t.Helper()
	command, background := strings.CutSuffix(line, " &")
	cmd := exec.Command("sh", "-c", "exec env "+command)
	cmd.Dir, cmd.Env = t.dir, append(rig.CleanEnv(), envMain+"=1", "no_proxy=*", "PATH="+t.bin+":"+os.Getenv("PATH"))
	if background {
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		return ""
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(t.dir, "n1.log"))
		t.Fatalf("$ %s: %v\n%s\nn1.log:\n%s", line, err, out, log)
	}
	return string(out)
}

func TestTheCommandsThatInitPrintsStartThreeNodesThatKeepOneLimit(t *testing.T) {
	for name, flag := range map[string]string{"listed": "", "auto": " --auto"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			followInit(newTerminal(t), flag)
		})
	}
}

func followInit(t terminal, flag string) {
	const limit = 30
	var arrived atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { arrived.Add(1) }))
	t.Cleanup(service.Close)
	// Use a random IP address in 127.0.0.0/8, so that no other test competes for the consecutive
	// ports that init picks.
	at, err := rig.FreePorts(fmt.Sprintf("127.%d.%d.1", 1+rand.IntN(250), rand.IntN(250)), 3)
	if err != nil {
		t.Fatal(err)
	}
	printed := t.enter(fmt.Sprintf("subak init --nodes 3 --limit %d/s --backend %s --listen %s --gossip-listen %s --admin-listen %s%s", limit, service.URL, at[0], at[1], at[2], flag))
	for _, m := range regexp.MustCompile(`(?m)^  (.+)$`).FindAllStringSubmatch(printed, -1) {
		if out := t.enter(m[1]); strings.HasPrefix(m[1], "curl") && !strings.Contains(out, "HTTP/1.1 ") {
			t.Errorf("$ %s\n%s", m[1], out)
		}
	}
	listeners := regexp.MustCompile(`LISTEN=(\S+)`).FindAllStringSubmatch(printed, -1)
	if len(listeners) != 3 {
		t.Fatalf("init prints\n%s", printed)
	}
	for i := range listeners {
		t.enter(fmt.Sprintf("subak health --wait -c n%d.yaml", i+1))
	}

	// Keep sending until every node has both admitted and refused requests. Also send for long
	// enough that the total would show it if each node enforced the full limit instead of sharing
	// it.
	seen, began, before := map[string]bool{}, time.Now(), arrived.Load()
	for len(seen) < 6 || arrived.Load()-before < 3*limit {
		if time.Since(began) > time.Minute {
			t.Fatalf("%d requests arrived, and the answers were %v", arrived.Load(), seen)
		}
		for _, listener := range listeners {
			for code := range strings.FieldsSeq(t.enter(`curl -sZ --parallel-immediate -o /dev/null -w '%{http_code} ' '` + listener[1] + `/?n=[1-100]'`)) {
				if code == "200" || code == "429" {
					seen[listener[1]+" "+code] = true
				}
			}
		}
	}
	// Allow for a burst of one second, plus the few tokens that each node may store when the limit
	// is small.
	if got, most := float64(arrived.Load()-before), limit*(time.Since(began).Seconds()+1)+3*8; got > most {
		t.Errorf("%.0f requests arrived, and the limit allows %.0f", got, most)
	}
}
