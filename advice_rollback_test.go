//go:build slow

package subak

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// blamed returns the advice about the change that the overview suspects, or "".
func (s *service) blamed() string {
	client := http.Client{Transport: &http.Transport{DialContext: s.network.Dial, DisableKeepAlives: true}}
	response, err := client.Get("http://127.0.0.1:8000" + api.OverviewPath)
	s.must(err)
	defer response.Body.Close()
	var overview api.Overview
	s.must(json.NewDecoder(response.Body).Decode(&overview))
	if overview.Change == nil {
		return ""
	}
	return overview.Change.Remedy.Line()
}

func TestThePreviousReleaseUndoesAChangeThatHasNoCommand(t *testing.T) {
	const previous = "login=10/min"
	forEachService(t, "listed-kept", previous, func(s *service) {
		mistake := release("login=2/min")
		mistake.KeyLimits[0].Sliding = true // subak limit cannot undo this
		s.deploy(mistake, 0, 1, 2)
		time.Sleep(4 * time.Second)
		passed := s.logins(s.replicas[0], "ann")
		time.Sleep(2 * time.Second)
		if advice := s.blamed(); passed > 2 || !strings.Contains(advice, "If that was a mistake, deploy the previous version") {
			s.Fatalf("%d logins passed, and the advice is %q", passed, advice)
		}
		s.deploy(release(previous), 0, 1, 2)
		s.expect("the rollback", previous)
		passed = s.logins(s.replicas[0], "bob")
		time.Sleep(2 * time.Second)
		if advice := s.blamed(); passed != 10 || advice != "" {
			s.Errorf("after the rollback, %d logins passed, and the advice is %q", passed, advice)
		}
	})
}
