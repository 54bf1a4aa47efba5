package snippet

import (
	"testing"

	"github.com/subak-io/subak/internal/base/fieldtest"
	"github.com/subak-io/subak/internal/config"
)

// A proxy that neither tests a condition nor asks the node would apply the rule to every request.
func TestEveryFieldOfAMatchIsLeftToTheNodeOrKnownToTheSnippets(t *testing.T) {
	known := []string{"Method", "Path", "Host", "Header", "Network", "Model"}
	fieldtest.ExpectUsed(t, "needsNode", func(m config.Match) bool { return needsNode(&m) }, known...)
}
