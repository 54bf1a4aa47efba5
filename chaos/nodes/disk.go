package nodes

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// diskImage holds the contents of a data directory's files, by relative path.
type diskImage map[string][]byte

// readDisk copies a data directory into memory. It skips files that disappear during the walk, such
// as the temporary files of a running node, and files that only reserve space.
func readDisk(dir string) (diskImage, error) {
	image := diskImage{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !entry.IsDir() && filepath.Ext(path) != ".reserve" {
			if data, err = os.ReadFile(path); err == nil {
				image[path[len(dir)+1:]] = data
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return image, err
}

// write replaces the contents of dir with the image's files.
func (image diskImage) write(dir string) error {
	err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700))
	for name, data := range image {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600))
	}
	return err
}

// damage deletes or corrupts one non-empty file, and returns a description of the damage.
func (image diskImage) damage(choice uint64) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(image)), func(name string) bool { return len(image[name]) == 0 })
	if len(names) == 0 {
		return ""
	}
	name := names[choice>>8%uint64(len(names))]
	at := int(choice >> 24 % uint64(len(image[name])))
	switch choice % 4 {
	case 0:
		delete(image, name)
		return name + " is deleted"
	case 1:
		image[name] = nil
		return name + " is emptied"
	case 2:
		image[name] = image[name][:at]
		return fmt.Sprintf("%s is cut at byte %d", name, at)
	default:
		image[name][at] ^= 0x10
		return fmt.Sprintf("%s has a wrong bit in byte %d", name, at)
	}
}

func (r *run) backUp() error {
	r.log.event(history.Noted, 0, history.BackedUp)
	for machine := range r.All().Each {
		image, err := readDisk(r.cluster.DataDir(machine))
		if err != nil {
			return err
		}
		r.backups[machine] = append(r.backups[machine], image)
	}
	return nil
}

// fillDisk fills or frees the disks of those of the nodes that are running.
func (r *run) fillDisk(nodes history.Set, full bool) {
	if full {
		r.log.event(history.DiskFull, nodes, "")
	} else {
		r.log.event(history.Noted, nodes, "the disk has space again")
	}
	for machine := range (nodes & r.running).Each {
		r.cluster.FillDisk(machine, full)
	}
}

// hangDisk is like fillDisk, because a disk that hangs must behave like one that returns errors.
func (r *run) hangDisk(nodes history.Set, hangs bool) {
	if hangs {
		r.log.event(history.DiskFull, nodes, "(it hangs)")
	} else {
		r.log.event(history.Noted, nodes, "the disk responds again")
	}
	for machine := range (nodes & r.running).Each {
		r.cluster.HangDisk(machine, hangs)
	}
}

// harmDisk erases the disks of the step's stopped machines, replaces them with a backup, or
// corrupts them.
func (r *run) harmDisk(s Step) (err error) {
	for machine := range s.Nodes.Each {
		dir := r.cluster.DataDir(machine)
		kind := history.DiskLost
		note := ""
		var image diskImage
		switch s.Action {
		case OldDisk:
			i := s.Choice % uint64(len(r.backups[machine]))
			image = r.backups[machine][i]
			kind = history.DiskOld
			note = fmt.Sprintf(history.OldDiskNote, i+1)
		case DamageDisk:
			if image, err = readDisk(dir); err != nil {
				return err
			}
			kind, note = history.DiskDamaged, image.damage(s.Choice)
		default:
		}
		r.log.event(kind, history.One(machine), note)
		if err := image.write(dir); err != nil {
			return err
		}
	}
	return nil
}
