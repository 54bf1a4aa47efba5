package accesslog

import (
	"bytes"
	"io/fs"
	"os"
	"syscall"
)

// pipeBytes is the most that Linux writes to a pipe in one piece. With larger writes, a line
// of the node's other log could land within a line of this one.
const pipeBytes = 4096

// output is where lines go. One goroutine uses it at a time.
type output struct {
	path string
	file *os.File
	info fs.FileInfo
	torn bool // a write has failed within a line
}

func open(path string) (*output, error) {
	o := &output{path: path}
	var err error
	switch path {
	case "", "-", "/dev/stdout": // under systemd it is a socket, which cannot be opened
		o.file = os.Stdout
	case "/dev/stderr":
		o.file = os.Stderr
	default:
		// Appending suits a file that is truncated by its rotation. Without O_NONBLOCK, opening
		// a named pipe would wait for its reader.
		if o.file, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o640); err != nil {
			return nil, err
		}
	}
	if o.info, err = o.file.Stat(); err != nil {
		o.close()
		return nil, err
	}
	return o, nil
}

func (o *output) standard() bool { return o.file == os.Stdout || o.file == os.Stderr }

func (o *output) close() {
	if o != nil && !o.standard() {
		_ = o.file.Close() // nothing is buffered
	}
}

// reopenIfRotated opens the path again if it leads to another file by now, or to none.
func (o *output) reopenIfRotated() error {
	if o.standard() {
		return nil
	}
	if now, err := os.Stat(o.path); err == nil && os.SameFile(now, o.info) {
		return nil
	}
	next, err := open(o.path)
	if err != nil {
		return err
	}
	o.close()
	*o = *next
	return nil
}

// write returns how much of the lines was written.
func (o *output) write(lines []byte) (done int, err error) {
	if o.torn { // the next line must not be lost with the torn one
		if _, err := o.file.WriteString("\n"); err != nil {
			return 0, err
		}
		o.torn = false
	}
	for done < len(lines) && err == nil {
		piece := lines[done:]
		if !o.info.Mode().IsRegular() && len(piece) > pipeBytes {
			piece = piece[:max(bytes.LastIndexByte(piece[:pipeBytes], '\n'), bytes.IndexByte(piece, '\n'))+1]
		}
		var n int
		n, err = o.file.Write(piece)
		done += n
	}
	o.torn = done > 0 && lines[done-1] != '\n'
	return done, err
}
