package keycheck

import (
	"testing"

	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/fieldtest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A condition that is not compiled would match every request.
func TestEveryFieldOfAMatchIsCompiled(t *testing.T) {
	fieldtest.ExpectUsed(t, "match.Compile", match.Compile, "Descriptor", "Except")
	fieldtest.ExpectUsed(t, "compileCondition", func(m policy.Match) condition { return compileCondition(&m) })
}
