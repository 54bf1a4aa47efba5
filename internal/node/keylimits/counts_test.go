package keylimits

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

func TestPruneKeepsExactlyTheCountsThatNewerChunksLack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shard := func(id uint64, tag uint32, used int64, ttl time.Duration) replication.Saved {
			return replication.Saved{Copy: count.Copy{ID: id, Tag: tag, Used: used, TTL: ttl}}
		}
		chunk := func(shards ...replication.Saved) []byte {
			return appendBlock(appendBlock([]byte(firstLine), time.Now(), shards), time.Now(), nil)
		}
		same, lower := shard(1, 2, 5, time.Hour), shard(1, 2, 4, time.Hour)
		lacking := []replication.Saved{
			shard(1, 2, 6, time.Hour), shard(1, 2, 5, 2*time.Hour), shard(1, 4, 5, time.Hour), shard(2, 2, 5, time.Hour), {Copy: same.Copy, Strict: true},
		}
		got := countsKind{}.Prune([][]byte{chunk(same, lower), chunk(append(lacking, same)...), []byte("a later format")}, [][]byte{chunk(same), chunk(lower)})
		if want := [][]byte{nil, chunk(lacking...), []byte("a later format")}; !reflect.DeepEqual(got, want) {
			t.Errorf("got %x, want %x", got, want)
		}
	})
}
