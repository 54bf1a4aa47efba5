package pricing

import (
	"math"
	"math/bits"

	"github.com/subak-io/subak/internal/base/money"
)

// Rate is a price in picodollars per token or other unit, which equals microdollars per million.
type Rate int64

// MaxRate is the highest valid rate, one dollar per token.
const MaxRate Rate = money.Dollar * money.PicoInMicro

// maxUnitRate is the highest valid rate of anything else, such as a second of video.
const maxUnitRate = 1000 * MaxRate

// Times returns the price of n tokens.
func (r Rate) Times(n int64) money.Sum {
	hi, lo := bits.Mul64(uint64(r), uint64(max(n, 0)))
	if hi >= money.PicoInMicro/2 {
		return money.Sum{Micro: math.MaxInt64}
	}
	micro, pico := bits.Div64(hi, lo, money.PicoInMicro)
	return money.Sum{Micro: int64(micro), Pico: int64(pico)}
}
