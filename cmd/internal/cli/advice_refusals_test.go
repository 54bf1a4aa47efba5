package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

func TestTheFixForABlockedTenantLetsOnlyItPass(t *testing.T) {
	const file = "budgets: [{name: api, limit: 20/s, tenants: {named: [{name: a, limit: <<blocked|5/s>>}, {name: b, limit: blocked}]}}]" + siteListener + "budget: api\n    tenant: {header: X-Tenant}"
	withSite(t, unedited(file), func(s site) {
		s.judge(flood("GET /|X-Tenant: a", 0, 0))
		s.obey(`blocked tenants.*To see which: subak (top api)`, "")
		s.edit(file, `blocked.*To end that, change .* in the file`)
		s.judge(flood("GET /|X-Tenant: a", 47, 56))
		s.wantGone("To end that")
		s.judge(flood("GET /|X-Tenant: b", 0, 0))
	})
}

func TestABlockedTenantOfTheLimitAPIHasARow(t *testing.T) {
	withSite(t, "budgets: [{name: api, limit: 20/s, tenants: {named: [{name: a, limit: blocked}]}}]\nlimit_api: {listen: 127.0.0.1:6000}", func(s site) {
		s.post("http://127.0.0.1:6000/v1/limit", `{"budget": "api", "tenant": "a"}`)
		edited(s.t, "", "blocked tenants A tenant is blocked. To end that", s.status())
	})
}

func TestABlockedTenantDoesNotHideAShortage(t *testing.T) {
	const file = "budgets: [{name: api, limit: 10/s, tenants: {named: [{name: a, limit: blocked}]}}]" + siteListener + "budget: api\n    tenant: {header: X-Tenant}"
	withSite(t, file, func(s site) {
		s.duringFlood("GET /|X-Tenant: a", func() { s.send(visit{send: 300, request: "GET /|X-Tenant: b", every: 33 * time.Millisecond}) })
		edited(s.t, "", `blocked tenants A tenant is blocked.* requests Some tenants ask for more`, s.status())
	})
}

// post sends the same JSON every 100 ms for ten seconds, and returns how many requests pass.
func (s site) post(url, body string) (passed int) {
	client := &http.Client{Transport: &http.Transport{DialContext: s.network.Dial, DisableKeepAlives: true}}
	for range 100 {
		response, err := client.Post(url, "application/json", strings.NewReader(body))
		s.must(err)
		text, err := io.ReadAll(response.Body)
		s.must(errors.Join(err, response.Body.Close()))
		passed += boolToInt(response.StatusCode == http.StatusOK && !strings.Contains(string(text), "false"))
		time.Sleep(10 * soon)
	}
	return passed
}

func TestEachFixForACostAboveTheBurstLetsItPass(t *testing.T) {
	type frontend struct{ file, url, body string }
	limitAPI := frontend{"\nlimit_api: {listen: 127.0.0.1:6000}", "http://127.0.0.1:6000/v1/limit", `{"budget": "api", "cost": %d}`}
	gateway := frontend{
		siteListener + "default: {budget: api}\n    charges: [{budget: api, measure: llm-tokens}]",
		"http://127.0.0.1:8080/v1/chat/completions?tokens=50", `{"model": "m", "max_tokens": %d, "messages": []}`,
	}
	for name, c := range map[string]struct {
		frontend
		budget               string
		cost, passes, atMost int
	}{
		"the cost":          {limitAPI, "100/s", 50, 19, 22},
		"the limit":         {limitAPI, "<<100/s|1000/s>>", 500, 19, 22},
		"the burst":         {limitAPI, "100/s<<|, burst: 5s>>", 500, 1, 3},
		"a cost in tokens":  {gateway, "300 tokens/min", 50, 4, 7},
		"a limit in tokens": {gateway, "<<300|600>> tokens/min", 500, 1, 14},
		"a burst in tokens": {gateway, "300 tokens/min<<|, burst: 2m>>", 500, 1, 13},
	} {
		t.Run(name, func(t *testing.T) {
			file := "budgets: [{name: api, limit: " + c.budget + "}]" + c.file
			withSite(t, unedited(file), func(s site) {
				time.Sleep(time.Minute)
				if got := s.post(c.url, fmt.Sprintf(c.body, 500)); got > 0 {
					s.t.Errorf("%d requests passed before the fix", got)
				}
				s.edit(file, "Lower the cost, or raise the budget's limit or burst")
				time.Sleep(time.Minute)
				if got := s.post(c.url, fmt.Sprintf(c.body, c.cost)); got < c.passes || got > c.atMost {
					s.t.Errorf("%d requests passed, want %d to %d", got, c.passes, c.atMost)
				}
				s.wantGone("costs more")
			})
		})
	}
}

const (
	teamKey  = "sk-0123456789abcdefghijklmnopqrstuvwxyz"
	otherKey = "sk-zyxwvutsrqponmlkjihgfedcba9876543210"
	perTeam  = "{name: k, per: {tenant: true}, limit: 3/hour"
)

func withKey(key string, passes int) visit {
	return visit{send: 10, request: "GET /|Authorization: Bearer " + key, every: 500 * time.Millisecond, passes: passes}
}

func TestEachFixForAnEntryWithoutATeamEndsItsAlarm(t *testing.T) {
	for name, c := range map[string]struct{ entry, advice string }{
		"a misspelt name": {"<<serch|${1}>>", `did you mean (\w+)\?`},
		"a secret key":    {"<<" + teamKey + "|${1}>>", `to limit or block the whole team, write (\w+)`},
	} {
		t.Run(name, func(t *testing.T) {
			path := fileOf(t, "search "+teamKey)
			file := keyLimits(perTeam+", keys: {"+c.entry+": 5/hour}}") + fmt.Sprintf("auth: {key_file: %q}", path)
			withSite(t, unedited(file), func(s site) {
				s.edit(file, "ALARM.*"+c.advice)
				s.wantGone("ALARM")
				s.judge(withKey(teamKey, 5), withKey("search", 0))
			})
		})
	}
}

func TestEachFixForTheKeysOfTeamsEndsItsAlarm(t *testing.T) {
	for name, c := range map[string]struct{ teams, advice string }{
		"a weak key":   {"search <<x7Qp2|" + teamKey + ">>\nads " + otherKey, "replace it with one from subak keygen"},
		"a shared key": {"search " + teamKey + "\nads <<" + teamKey + "|" + otherKey + ">>", "give each team its own key"},
		"no key":       {"search " + teamKey + "\nads<<| " + otherKey + ">>", "the line is ignored.*fix: write"},
	} {
		t.Run(name, func(t *testing.T) {
			path := fileOf(t, "search "+teamKey)
			withSite(t, keyLimits(perTeam+"}")+fmt.Sprintf("auth: {key_file: %q}", path), func(s site) {
				s.must(os.WriteFile(path, []byte(unedited(c.teams)), 0o600))
				time.Sleep(noticeTime)
				s.must(os.WriteFile(path, []byte(edited(s.t, c.teams, "ALARM.*"+c.advice, s.status())), 0o600))
				time.Sleep(noticeTime)
				s.wantGone("ALARM")
				s.judge(withKey(teamKey, 3), withKey(otherKey, 3), withKey("x7Qp2", 0), withKey("ads", 0))
			})
		})
	}
}
