package snippet

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// checkInstallation wants the lines that the guide adds. Without the plugin, Traffic Server would work as before, and
// nothing would show that its misses have no limit.
func (t *trafficServerFiles) checkInstallation() {
	if !slices.ContainsFunc(t.lines("plugin.config"), loadsSnippet) {
		t.lacks("plugin.config", "no miss would reach the node", "tslua.so "+luaFile)
	}
	for _, scheme := range []string{"http", "ws"} {
		rule := fmt.Sprintf("map_with_recv_port %s://origins.subak:%d/ %[1]s://origins.subak/", scheme, t.Origins.Port())
		if !slices.Contains(t.rules, rule) {
			t.lacks("remap.config", "the second pass has no rule for "+scheme+"://", rule)
		}
	}
	t.checkSecondPort()
}

func (t *trafficServerFiles) lacks(file, why, line string) {
	t.errs = append(t.errs, fmt.Errorf("%s: %s; add this line at the top:\n    %s", t.path(file), why, line))
}

func loadsSnippet(l span) bool {
	words := wordsOf(l)
	return len(words) > 1 && filepath.Base(words[0]) == "tslua.so" && filepath.Base(words[len(words)-1]) == luaFile
}

// serverPorts matches the setting in records.config, or in records.yaml, which replaces that file in version 10.
var serverPorts = regexp.MustCompile(`^(?:CONFIG\s+proxy\.config\.http\.server_ports\s+STRING|server_ports:)\s+(.*)`)

// checkSecondPort wants the port on the listener's address only, because a request that arrives there has no limit.
func (t *trafficServerFiles) checkSecondPort() {
	var ports string
	for _, l := range append(t.lines("records.config"), t.lines("records.yaml")...) {
		if found := serverPorts.FindStringSubmatch(l.text()); found != nil {
			ports = found[1] // the last line applies
		}
	}
	address, number, _ := strings.CutLast(t.Origins.String(), ":") // IPv6 keeps its brackets
	has := func(port, option string) bool { return strings.Contains(":"+port+":", ":"+option+":") }
	own := slices.DeleteFunc(strings.FieldsFunc(ports, func(r rune) bool { return strings.ContainsRune(" \t\r,\"'", r) }),
		func(port string) bool { return !has(port, number) })
	const setting = "proxy.config.http.server_ports"
	want := number + ":ip-in=" + address
	if len(own) == 0 {
		t.errs = append(t.errs, fmt.Errorf("%s: the second pass has no port; add %s to %s", t.directory, want, setting))
	}
	for _, port := range own {
		if !has(port, "ip-in="+address) {
			t.errs = append(t.errs, fmt.Errorf("%s: the port of the second pass must be on loopback; write %s for %s in %s", t.directory, want, port, setting))
		}
	}
}
