package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// thousand returns a scripted cluster with 1000 budgets under normal load, and a function that
// edits its status to put one budget over its limit.
func thousand() (scene, func(*api.Status)) {
	s := scene{nodes: []string{"ams", "fra"}, classes: []string{"all"}, limit: 100}
	for i := range 1000 {
		s.budgets = append(s.budgets, fmt.Sprintf("b%03d", i))
	}
	return s, func(st *api.Status) { st.Budgets[777].SumShare = 150 }
}

func TestAPageListsAFewBudgetsAndSumsUpAll(t *testing.T) {
	sc, edit := thousand()
	s := serve(t, Config{}, &scripted{scene: sc, paused: true, edit: edit})
	c, err := api.NewClient(api.ClientConfig{Address: s.Addr(), Timeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for want, q := range map[string]api.PageQuery{
		"":                {},
		"b998 b999":       {Offset: 998, Limit: 5},
		"b777":            {Urgent: true, Limit: 1},
		"b510 b511 b004+": {Match: "b51", Limit: 2, Budget: "b004"},
		"b000 b001+":      {Limit: 2, Budget: "b001"},
		"b002+":           {Offset: 5000, Limit: 1<<63 - 1, Budget: "b002"},
	} {
		page, err := c.Page(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, b := range page.Budgets {
			names = append(names, b.Name+strings.Repeat("+", len(b.Cells)/2))
		}
		if got := strings.Join(names, " "); got != want || page.Summary.Budgets != 1000 || page.Summary.Over.String() != "b777" {
			t.Errorf("%+v lists %q with %+v, want %q", q, got, page.Summary, want)
		}
	}
	if whole, err := c.Status(t.Context()); err != nil || whole.Summary != nil || len(whole.Budgets[999].Cells) != 2 {
		t.Errorf("the status without a limit is not whole: %v", err)
	}
	for _, query := range []string{"limit=-1", "limit=x", "offset=3", "limit=1&order=size"} {
		resp, err := http.Get("http://" + s.Addr() + "/v1/status?" + query)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%s gets %d, want 400", query, resp.StatusCode)
		}
	}
}
