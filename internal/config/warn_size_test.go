package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestASizeBeyondTheCombinedLimitIsAWarning(t *testing.T) {
	for _, c := range []struct {
		nodes, budgets, classes int
		want                    string
	}{
		{300, 100, 3, ""}, {30, 1000, 1, ""},
		{31, 1000, 1, "31 nodes times 1000 budgets is 31000"},
		{300, 10, 34, "300 nodes times 340 classes is 102000"},
	} {
		cfg := Config{Nodes: make(NodeList, c.nodes), Budgets: make([]Budget, c.budgets)}
		for i := range cfg.Budgets {
			cfg.Budgets[i].Classes = make([]Class, c.classes)
		}
		got := ""
		cfg.warnSize(func(format string, args ...any) { got = fmt.Sprintf(format, args...) })
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: the warning is %q", c, got)
		}
	}
}
