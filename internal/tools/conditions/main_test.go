package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyConditionsThatMixOperatorsOverFourOperandsAreListed(t *testing.T) {
	for expression, want := range map[string]int{
		"a && b || c && d":                          1,
		"a && (b || c) &&\n d":                      1,
		"a && !(b || c || d)":                       1,
		"f(a && b || c && d) && e":                  1,
		"(a || b && c || d) == (a || b && c || d)":  2,
		"func() bool { return a || b || c && d }()": 1,
		"a && b || c":                               0,
		"a && b && c && d && e":                     0,
		"a || b || !c || d":                         0,
		"a && b && f(c || d)":                       0,
		"a&b|c&d != 0":                              0,
	} {
		folder := t.TempDir()
		source, test := filepath.Join(folder, "x.go"), filepath.Join(folder, "x_test.go")
		for _, path := range []string{source, test} {
			if err := os.WriteFile(path, []byte("package x\nvar _ = "+expression+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		var out strings.Builder
		got, err := list(strings.NewReader(source+"\n"+test), &out)
		if err != nil || got != want || strings.Count(out.String(), source+":2:") != want {
			t.Errorf("%s: got %d, %v, want %d\n%s", expression, got, err, want, &out)
		}
	}
}
