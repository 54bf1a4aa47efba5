package gate_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestARequestsClassIsCountedAndLogged(t *testing.T) {
	site := keylimittest.Limit(1, policy.Source{From: policy.Host})
	site.Name, site.Burst = "site", 4
	site.Classes = []policy.Class{{Name: "pages", Reserve: policy.Whole / 2, Matches: []policy.Match{{Path: "/page"}}}, {Name: "other", Reserve: policy.Whole / 2}}
	k, path := newKeyed(t, gate.Config{}, site, keylimittest.Limit(1)), filepath.Join(t.TempDir(), "access.log")
	commit, _, err := k.log.Prepare(accesslog.All, path)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	e, counts := k.Limits().Entries[0], &keylimit.KeyCounts{}
	e.Watch(keylimit.Watched{e.Hash([]byte("example.com")).ID: counts})
	k.do("/page", "X-Api-Key: visitor")
	admitted := 0
	for i := range 9 {
		if k.do("/", fmt.Sprint("X-Api-Key: ", i)).StatusCode == 200 {
			admitted++
		}
	}
	got := fmt.Sprint(counts[0].Admitted.Load(), counts[0].Refused.Load(), counts[1].Admitted.Load(), counts[1].Refused.Load())
	if want := fmt.Sprint(1, 0, admitted, 9-admitted); got != want || admitted == 0 || admitted == 9 {
		t.Errorf("the admitted and refused requests of the two classes are %s, want %s", got, want)
	}
	k.log.Close()
	text, _ := os.ReadFile(path)
	if !regexp.MustCompile(`^.*"admitted",.*"key_limit":"per-key",.*"key_class":"pages".*\n(?s:.*)"refused",.*"key_limit":"site",.*"key_class":"other"`).Match(text) {
		t.Errorf("the log is:\n%s", text)
	}
}
