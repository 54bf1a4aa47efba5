package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// someKeys is a fake KeyAdmin that reports one refused key of each kind.
type someKeys struct{}

func (someKeys) Show(context.Context, api.KeyRequest) (api.Key, error) { return api.Key{}, nil }
func (someKeys) List(string, string) (api.Overrides, error)            { return api.Overrides{}, nil }

func (someKeys) Change(context.Context, api.KeyAction, api.KeyRequest) (api.KeyChange, error) {
	return api.KeyChange{}, nil
}

func (someKeys) Traffic(context.Context) api.KeyTraffic {
	return api.KeyTraffic{Nodes: 3, Missing: []string{"syd", "old"}, StepSeconds: 2, Limits: []api.LimitTraffic{
		{Name: "per-key", Recent: []api.Decisions{{Admitted: 20, Refused: 30, Queued: 7}, {Admitted: 20, Refused: 20}}},
	}}
}

func (someKeys) Usage(_ context.Context, r api.KeyUsageRequest) (api.KeyUsage, error) {
	return api.KeyUsage{Keys: make([]api.KeyMonthly, len(r.Keys))}, nil
}

func (someKeys) MostRefused(context.Context, string, int) (api.RefusedKeys, error) {
	return api.RefusedKeys{Minutes: 5, Nodes: 4, Missing: []string{"syd"}, Limits: []api.LimitRefused{
		{Name: "per-key", Per: "header <b>X-Key", Limit: "100/min", Terms: "100/min per header <b>X-Key", Refusals: 12345, Keys: []api.RefusedKey{
			{Fingerprint: api.Fingerprint("per-key", 1<<60), Refusals: 12000, Nodes: 4, Limit: "blocked"},
			{Fingerprint: api.Fingerprint("per-key", 2), Empty: true, Refusals: 345, Nodes: 1},
		}},
		{Name: "login", Per: "client", Limit: "5/min", Terms: "5/min per client", Shadow: true, Refusals: 1, Keys: []api.RefusedKey{{Fingerprint: "fp:", Address: "2001:db8:aaaa:bbbb::/64", Refusals: 1, Nodes: 1}}},
	}}, nil
}

func TestTheReadTokenShowsKeysAndChangesNone(t *testing.T) {
	s := serve(t, Config{Keys: someKeys{}, Tokens: Tokens{Admin: []string{"admin"}, Read: []string{"read"}}}, &scripted{scene: fiveCities()})
	for token, want := range map[string]int{"admin": 0, "read": http.StatusForbidden} {
		c, err := api.NewClient(api.ClientConfig{Address: s.Addr(), Token: token, Timeout: stepTimeout})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, show := c.ShowKey(t.Context(), api.KeyRequest{})
		_, list := c.Overrides(t.Context(), "")
		_, top := c.RefusedKeys(t.Context(), "", 1)
		_, traffic := c.KeyTraffic(t.Context())
		_, usage := c.KeyUsage(t.Context(), api.KeyUsageRequest{Keys: []string{"k"}}, nil)
		if err := errors.Join(show, list, top, traffic, usage); err != nil {
			t.Errorf("%s: %v", token, err)
		}
		for _, action := range []api.KeyAction{api.KeySet, api.KeyBlock, api.KeyUnset, api.KeyReset} {
			_, err := c.ChangeKey(t.Context(), action, api.KeyRequest{})
			if no, _ := errors.AsType[*api.Refused](err); no == nil && (err != nil || want != 0) || no != nil && no.Status != want {
				t.Errorf("%s with the %s token: %v", action, token, err)
			}
		}
	}
}

func TestTheKeysTokenAddsOnlyChangesOfKeysToTheReadToken(t *testing.T) {
	s := serve(t, Config{Keys: someKeys{}, Tokens: Tokens{Admin: []string{"admin"}, Keys: []string{"keys"}, Read: []string{"read"}}}, &scripted{scene: fiveCities()})
	send := func(method, path, token string) *http.Response {
		r, _ := http.NewRequestWithContext(t.Context(), method, "http://"+s.Addr()+path, strings.NewReader("{}"))
		r.Header.Set("Authorization", "Bearer "+token)
		r.Close = true
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	var added, denied []string
	for _, route := range s.routes() {
		status := func(token string) int {
			res := send(route.method, route.path, token)
			res.Body.Close()
			return res.StatusCode
		}
		if keys := status("keys"); keys == http.StatusForbidden {
			denied = append(denied, route.path)
		} else if keys != status("read") {
			added = append(added, fmt.Sprint(route.path, " ", keys))
		}
	}
	if got, want := strings.Join(added, ", "), "/v1/keys/set 200, /v1/keys/block 200, /v1/keys/unset 200, /v1/keys/reset 200"; got != want {
		t.Errorf("the token adds %s, want %s", got, want)
	}
	for _, path := range []string{api.SnapshotPath, api.SnapshotRestorePath, applyPath, api.CorrectPath, "/v1/freeze", "/debug/pprof/cmdline"} {
		if !slices.Contains(denied, path) {
			t.Errorf("the token allows %s", path)
		}
	}
	for _, role := range []string{"read", "keys", "admin"} {
		res := send(http.MethodGet, api.AccessPath, role)
		var access api.Access
		if err := json.NewDecoder(res.Body).Decode(&access); err != nil || string(access.Role) != role {
			t.Errorf("the %s token has the role %q: %v", role, access.Role, err)
		}
		res.Body.Close()
	}
}
