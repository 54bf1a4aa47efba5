package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/config"
)

func eachCommand(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, below := range cmd.Commands() {
		eachCommand(below, f)
	}
}

func TestSharedFlagsAreTheSameInEveryCommand(t *testing.T) {
	first := map[string]string{}
	eachCommand(Commands(), func(cmd *cobra.Command) {
		flags := cmd.Flags()
		for _, name := range []string{"config", "admin", "token-file", "node", "json", "quiet", "timeout"} {
			if f := flags.Lookup(name); f != nil {
				got := f.Shorthand + " " + f.Value.Type() + " " + f.Usage
				if want, ok := first[name]; ok && got != want {
					t.Errorf("%s --%s is %q, and elsewhere %q", cmd.CommandPath(), name, got, want)
				}
				first[name] = got
			}
		}
		if (flags.Lookup("admin") != nil || flags.Lookup("node") != nil || strings.Contains(cmd.Use, "FILE")) && flags.Lookup("config") == nil {
			t.Errorf("%s lacks --config", cmd.CommandPath())
		}
	})
}

func TestHelpIsShortAndHelpAllHasEveryFlag(t *testing.T) {
	flag := regexp.MustCompile(`(?m)^  (-\w,|   ) --`)
	for _, command := range []string{"run", "snippet", "doctor", "config check", "config print"} {
		short, all := subak(t, nil, strings.Fields(command+" --help")...), subak(t, nil, strings.Fields(command+" --help-all")...)
		if n := len(flag.FindAllString(short.out, -1)); n < 4 || n > 12 || !strings.Contains(short.out, "--config") {
			t.Errorf("%s --help has %d flags:\n%s", command, n, short.out)
		}
		if all.code != exitOK || !strings.Contains(all.out, "--gossip-term") {
			t.Errorf("%s --help-all: %+v", command, all)
		}
	}
}

func TestAFileIsTheSameAsFlagArgumentOrVariable(t *testing.T) {
	file := filepath.Join(t.TempDir(), "subak.yaml")
	if err := os.WriteFile(file, []byte(config.ShortExample()), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"check", "print"} {
		want := subak(t, nil, "config", command, file)
		for _, got := range []result{subak(t, nil, "config", command, "--config", file), subak(t, []string{"SUBAK_CONFIG=" + file}, "config", command)} {
			if got != want || got.code != exitOK {
				t.Errorf("config %s: got %+v, want %+v", command, got, want)
			}
		}
	}
}

func TestACommandFindsAddressAndTokenInAFileThatHasErrorsElsewhere(t *testing.T) {
	const token = "0123456789abcdef0123"
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+token {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_ = printJSON(w, healthy())
	}))
	defer node.Close()
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"token": token, "subak.yaml": "budgets: [{limit: much}]\nadmin: {listen: '" + node.Listener.Addr().String() + "', token_file: token}\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, got := range []result{subak(t, nil, "status", "--config", "subak.yaml"), subak(t, []string{"SUBAK_CONFIG=subak.yaml"}, "members")} {
		if got.code != exitOK || !strings.Contains(got.out, "ams") {
			t.Errorf("got %+v", got)
		}
	}
}

func TestHealthWaitsForANodeThatIsStarting(t *testing.T) {
	var asked atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) < 3 || r.URL.Path == "/healthz" {
			http.Error(w, "not ok: starting", http.StatusServiceUnavailable)
			return
		}
		http.Error(w, "ok: joined", http.StatusOK)
	}))
	defer node.Close()
	args := []string{"health", "--wait", "--admin", node.Listener.Addr().String()}
	if got := subak(t, nil, args...); got.code != exitOK {
		t.Errorf("got %+v", got)
	}
	if got := subak(t, nil, append(args, "--live", "--wait-max", "10ms")...); got.code != exitBroken || !strings.Contains(got.err, "starting") {
		t.Errorf("got %+v", got)
	}
}

func TestALimitIsARateInEveryCommand(t *testing.T) {
	for text, want := range map[string]perSecond{"500": 500, "500/s": 500, "2k/s": 2000, "600/min": 10, "1/min": 0, "5MB/s": 0} {
		var got perSecond
		if err := got.Set(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %d, %v", text, got, err)
		}
	}
}

func TestProgressReachesALogAlsoDuringOneLongStep(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	synctest.Test(t, func(*testing.T) {
		onProgress, stop := (&program{err: log}).progress("steps", false)
		onProgress(1, 4)
		time.Sleep(2*progressInLog + time.Second)
		stop()
	})
	if got, _ := os.ReadFile(log.Name()); !bytes.Equal(got, []byte("steps: 1 of 4, 5s\nsteps: 1 of 4, 10s\n")) {
		t.Errorf("got %q", got)
	}
}
