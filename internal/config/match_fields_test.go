package config

import (
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/fieldtest"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/config/respell"
)

// Only key limits can have a descriptor or an exception.
func TestEveryFieldOfAMatchIsConverted(t *testing.T) {
	fieldtest.ExpectUsed(t, "gate", func(m Match) gate.Match { return m.gate() }, "Descriptor", "Except")
	fieldtest.ExpectUsed(t, "Spec", func(m Match) matchspec.Match { return m.Spec() })
	fieldtest.ExpectUsed(t, "YAML", func(m Match) string { return respell.Conditions(m.Spec()).String() }, "Except")
}
