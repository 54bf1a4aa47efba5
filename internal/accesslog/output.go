package accesslog

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// pipeBytes is the largest write to a pipe that Linux performs atomically. With larger writes, a
// line of the node's diagnostic log could be interleaved within an access log line.
const pipeBytes = 4096

// The log leaves a quarter of its disk free, up to keptFreeMax bytes, because the node's data
// directory may be on the same disk.
const keptFreeMax = 256 << 20

var errLowDisk = errors.New("its disk is almost full, and the rest is left to the node's state; rotate or remove the log")

// output is the destination of the log. Only one goroutine may use it at a time.
type output struct {
	path string
	file *os.File
	info fs.FileInfo
	torn bool // the last write failed in the middle of a line
}

func open(path string) (*output, error) {
	o := &output{path: path}
	var err error
	switch path {
	case "", "-", "/dev/stdout": // under systemd, stdout is a socket and cannot be opened by path
		o.file = os.Stdout
	case "/dev/stderr":
		o.file = os.Stderr
	default:
		// O_APPEND supports log rotation by truncation. Without O_NONBLOCK, opening a named pipe
		// would block until it has a reader.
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

// reopenIfRotated reopens the path if its file was replaced or removed.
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

// write writes lines, and returns the number of bytes written.
func (o *output) write(lines []byte) (done int, err error) {
	if len(lines) > 0 && o.info.Mode().IsRegular() {
		if free, size := diskSpace(o.file); size > 0 && free-int64(len(lines)) < min(size/4, keptFreeMax) {
			return 0, errLowDisk
		}
	}
	if o.torn { // terminate the partial line, so that it does not corrupt the next one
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
