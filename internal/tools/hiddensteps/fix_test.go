package main

import (
	"go/format"
	"testing"
)

func TestOnlyStepsThatTheConditionDoesNotReadAreMoved(t *testing.T) {
	for _, c := range []struct {
		name, body, want string // an empty want means no change
		listed           int    // after the fix
	}{
		{name: "set-up", body: "if err := f(); err != nil {}"},
		{name: "one of two results", body: "if v, ok = f(); ok {}"},
		{name: "counter", body: "if c.n++; c.n > 3 {}"},
		{name: "cases read it", body: "switch n := f(); {\ncase n > 0:\n}"},
		{name: "call", body: "if w.End(); on {}", want: "w.End()\nif on {}"},
		{name: "other field", body: "if c.a = 1; c.b {}", want: "c.a = 1\nif c.b {}"},
		{name: "field of the same name", body: "if a = 1; c.a {}", want: "a = 1\nif c.a {}"},
		{name: "one of two updates", body: "if a, b = 1, 2; a > 0 {}", want: "a, b = 1, 2\nif a > 0 {}"},
		{name: "switch", body: "switch f(); {\ncase on:\n}", want: "f()\nswitch {\ncase on:\n}"},
		{name: "after else", body: "if a {} else if f(); b {} else {}", want: "if a {} else {\nf()\nif b {} else {}\n}"},
		{name: "nested", body: "if f(); a {\nif g(); b {}\n}", want: "f()\nif a {\ng()\nif b {}\n}"},
		{name: "declaration", body: "if v := f(); on { g(v) }", want: "v := f()\nif on { g(v) }"},
		{name: "declaration that would shadow", body: "if v := f(); on { g(v) }\ng(v)", listed: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.want == "" {
				c.want = c.body
			}
			f, err := parse("a.go", source(t, c.body))
			if err != nil {
				t.Fatal(err)
			}
			if f, err = f.fixed(); err != nil {
				t.Fatal(err)
			}
			if want := source(t, c.want); string(f.text) != string(want) || len(f.steps) != c.listed {
				t.Errorf("got %d steps in\n%s\nwant %d in\n%s", len(f.steps), f.text, c.listed, want)
			}
		})
	}
}

func source(t *testing.T, body string) []byte {
	text, err := format.Source([]byte("package a\nfunc _() {\n" + body + "\n}\n"))
	if err != nil {
		t.Fatal(err)
	}
	return text
}
