package jsonscan

import "bytes"

// events passes the data of server-sent events to a scanner. A malformed event does not
// affect the next.
type events struct {
	to      *Scanner
	mark    int  // how many bytes at the start of the stream have been checked for a byte order mark
	column  int  // bytes of the line that were compared with dataField
	other   bool // the line is not data
	afterCR bool
}

const dataField, byteOrderMark = "data:", "\xef\xbb\xbf"

func (e *events) Write(p []byte) {
	for ; e.mark < len(byteOrderMark) && len(p) > 0; e.mark++ {
		if p[0] == byteOrderMark[e.mark] {
			p = p[1:]
		}
	}
	for len(p) > 0 {
		c, n := p[0], 1
		switch {
		case c == '\n' && e.afterCR:
		case c == '\n' || c == '\r':
			if e.column == 0 {
				e.to.Reset()
			}
			e.column, e.other = 0, false
		case e.column < len(dataField):
			e.other = e.other || c != dataField[e.column]
			e.column++
		default:
			if n = bytes.IndexAny(p, "\r\n"); n < 0 {
				n = len(p)
			}
			if !e.other {
				e.to.Write(p[:n])
			}
		}
		e.afterCR = c == '\r'
		p = p[n:]
	}
}
