package jsonscan

// messages passes a WebSocket server's messages to a scanner (RFC 6455, 5.2). It includes binary
// messages, because Gemini sends JSON in them.
type messages struct {
	to          *Scanner
	unsupported bool // not a WebSocket, or its frames are masked or compressed
	inHead      int  // bytes of the frame header read so far
	first       byte // first byte of the frame header
	longer      int  // bytes of the extended length still to be read
	left        uint64
}

const (
	finalBit, reservedBits, controlBit = 0x80, 0x70, 0x08 // of a frame's first byte
	maskBit                            = 0x80             // of a frame's second byte
)

func (m *messages) Write(p []byte) {
	for len(p) > 0 && !m.unsupported {
		n := 1
		if m.inHead < 2 || m.longer > 0 {
			m.head(p[0])
		} else {
			n = int(min(m.left, uint64(len(p))))
			m.left -= uint64(n)
			if m.first&controlBit == 0 {
				m.to.Write(p[:n])
			}
		}
		p = p[n:]
		if m.inHead >= 2 && m.longer == 0 && m.left == 0 {
			m.inHead = 0
			if m.first&(finalBit|controlBit) == finalBit {
				m.to.Reset()
			}
		}
	}
}

func (m *messages) head(c byte) {
	switch m.inHead++; {
	case m.inHead == 1:
		m.first, m.unsupported = c, c&reservedBits != 0
	case m.inHead > 2:
		m.left, m.longer = m.left<<8|uint64(c), m.longer-1
	case c&maskBit != 0:
		m.unsupported = true
	case c == 126:
		m.longer = 2
	case c == 127:
		m.longer = 8
	default:
		m.left = uint64(c)
	}
}
