package config

import (
	"testing"

	"github.com/subak-io/subak/internal/base/fieldtest"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/config/respell"
)

func TestEveryFieldOfAMatchIsConverted(t *testing.T) {
	fieldtest.ExpectUsed(t, "Spec", func(m Match) matchspec.Match { return m.Spec() })
	fieldtest.ExpectUsed(t, "YAML", func(m Match) string { return respell.Conditions(m.Spec()).String() }, "Except")
}
