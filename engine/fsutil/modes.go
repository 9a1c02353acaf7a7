package fsutil

import "os"

// otherAccess holds the permission bits of users outside a file's owner and group.
const otherAccess = 0o007

// Restrict removes other users' access from a file that is about to receive data. It does not
// change a device or a pipe.
func Restrict(f *os.File) error {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode()&otherAccess == 0 {
		return err
	}
	return f.Chmod(info.Mode() &^ otherAccess)
}
