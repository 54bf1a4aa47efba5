package status

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/core/share"
)

// refusalWords returns a sentence for each cause for which this node refused requests of a class in
// the last minute.
func refusalWords(b *share.Budget, class int, now int64) (words []string) {
	verb := "refused"
	if b.Doc.Shadow {
		verb = "would have refused"
	}
	for _, why := range b.Limiter.RefusedSince(now-int64(time.Minute), class) {
		words = append(words, fmt.Sprintf("In the last minute, it %s requests because %s (%v).", verb, why.Words(), why))
	}
	return words
}
