package enforce

import (
	"testing"

	"github.com/subak-io/subak/internal/base/fieldtest"
)

func TestEveryFieldOfTheConfigurationReachesTheLimiter(t *testing.T) {
	parts := func(c LimiterConfig) []any {
		c.Revocable = c.Revocable || c.Lends != nil || c.Borrows != nil
		c.Classes = max(c.Classes, 1)
		return []any{c.buckets(), entry(c.Fair, 0)}
	}
	readByNewLimiter := []string{"Shadow", "Clients", "Tenants.Keys"}
	fieldtest.ExpectUsed(t, "the limiter", parts, readByNewLimiter...)
}
