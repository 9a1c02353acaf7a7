# Boots systemd on an in-memory root, and stores standard input there as /cairn.deb. Of the host's
# files, only /usr and a few devices remain visible.
set -eu
[ $$ = 1 ] || { echo "this script must be PID 1 of new namespaces" >&2; exit 1; }
umask 022
mount --make-rprivate /
mount -t tmpfs -o mode=755 root /tmp
cd /tmp
mkdir -p dev etc/systemd/system host proc root run sys usr var/lib/dpkg var/log overlay/work
mkdir -m 1777 tmp var/tmp dev/shm
ln -s usr/bin usr/sbin usr/lib usr/lib64 .
cat > cairn.deb

# The host's directories belong to an unmapped user. dpkg can write only to those that the upper
# layer already has.
dpkg-deb -x cairn.deb overlay/upper
find overlay/upper ! -type d -delete
mount -t overlay -o lowerdir=/usr,upperdir=overlay/upper/usr,workdir=overlay/work,userxattr usr usr

units=usr/lib/systemd/system
mount -t tmpfs -o mode=755 units $units
mount -t tmpfs -o mode=755 generators $units-generators
cp /$units/systemd-journald.service /$units/systemd-journald.socket $units
for target in sysinit basic multi-user network-online shutdown; do
	printf '[Unit]\nDescription=%s\n' $target > $units/$target.target
done
echo Wants=systemd-journald.service >> $units/basic.target

mount -t proc proc proc
mount -t sysfs -o ro sys sys
mount -t cgroup2 cgroup sys/fs/cgroup
mount --bind dev dev
for device in null zero full random urandom; do
	touch dev/$device
	mount --bind /dev/$device dev/$device
done
mkdir dev/pts
mount -t devpts -o ptmxmode=666 pts dev/pts
ln -s pts/ptmx dev/ptmx

echo root:x:0:0::/root:/bin/sh > etc/passwd
echo root:x:0: > etc/group
systemd-id128 new > etc/machine-id
dpkg-query --status passwd > var/lib/dpkg/status # the only dependency of the package

pivot_root . host
umount -l /host
exec env container=other /usr/lib/systemd/systemd --unit=basic.target < /dev/null
