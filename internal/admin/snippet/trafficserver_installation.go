package snippet

import (
	"fmt"
	"path/filepath"
	"slices"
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
}

func (t *trafficServerFiles) lacks(file, why, line string) {
	t.errs = append(t.errs, fmt.Errorf("%s: %s; add this line at the top:\n    %s", t.path(file), why, line))
}

func loadsSnippet(l span) bool {
	words := wordsOf(l)
	return len(words) > 1 && filepath.Base(words[0]) == "tslua.so" && filepath.Base(words[len(words)-1]) == luaFile
}
