package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnAccountIsNamedWithoutItsKey(t *testing.T) {
	t.Setenv("KEY_A", "sk-first-0123456789")
	c, err := Parse("f", []byte(deployments+`  budget: calls
  auth: {key_file: teams.txt}
  backends:
  - {url: "https://a", set_headers: {Authorization: "Bearer ${env:KEY_A:-sk-first-0123456789}"}}
  - {url: "https://a", set_headers: {x-api-key: "${env:KEY_B:-sk-second-0123456789}"}}
  - {url: "https://a", set_headers: {x-api-key: sk-third-0123456789}, name: third}
  - {url: "https://a", set_headers: {x-api-key: sk-fourth-0123456789}}
  - {url: "https://a", set_headers: {x-api-key: sk-fifth-0123456789}}
  rules: [{match: {model: o3}, backends: [{url: "https://a", name: third}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	g, _ := c.Listeners[0].Gate()
	for i, want := range []string{"env:KEY_A", "env:KEY_B", "third", "", ""} {
		if got := g.Backends[i].Name; got != want {
			t.Errorf("backend %d is named %q, want %q", i, got, want)
		}
	}
	if got := fmt.Sprint(c.Warnings()); strings.Count(got, "url of an earlier backend") != 1 || !strings.Contains(got, "backends[4]") {
		t.Errorf("the warnings are %s", got)
	}
}
