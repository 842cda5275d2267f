# shellcheck shell=bash
# tests/cluster/loop_disk.sh: real file systems on loop devices, with real write errors and power cuts. Sourced after lib.sh.
#
# A disk is an image in an outer ext4 file system. While the image is immutable, the loop device fails every write.

# Runs the test again in a private mount namespace, with an outer file system for disks in $DISKS. Skips without root.
with_loop_disks() {
	[ -z "${DISKS:-}" ] || return 0
	if [ -z "${OWN_MOUNTS:-}" ]; then
		{ [ "$(id -u)" -eq 0 ] && unshare --mount true; } 2>/dev/null || skip "needs root and a mount namespace"
		command -v mkfs.ext4 >/dev/null || skip "needs e2fsprogs"
		scratch
		OWN_MOUNTS=$SCRATCH unshare --mount --propagation private "$SELF"
		exit
	fi
	export DISKS=$OWN_MOUNTS/disks
	mkdir "$DISKS"
	{ truncate -s 4G "$DISKS.img" && format_ext4 "$DISKS.img"; } || setup_failed "cannot make a file system"
	mount -o loop "$DISKS.img" "$DISKS" || skip "needs loop devices"
}

format_ext4() { mkfs.ext4 -qF -b 4096 -I 256 -J size=8 -E lazy_itable_init=0,lazy_journal_init=0 "$1"; }
format_xfs() { mkfs.xfs -qf "$1"; }
file_systems() { # Those that can be tested here.
	echo ext4
	if command -v mkfs.xfs >/dev/null && grep -qw xfs /proc/filesystems; then echo xfs; fi
}

disk_new() { # NAME, ext4 or xfs. It is mounted at $DISKS/NAME.
	mkdir "$DISKS/$1"
	echo "$2" >"$DISKS/$1.type"
	{ truncate -s 1200M "$DISKS/$1.img" && "format_$2" "$DISKS/$1.img"; } || setup_failed "cannot make $2"
	disk_mount "$1"
}
disk_mount() {
	local options=loop
	[ "$(<"$DISKS/$1.type")" != ext4 ] || options+=,commit=300 # No periodic commit, which a write error would abort.
	mount -o "$options" "$DISKS/$1.img" "$DISKS/$1" || setup_failed "cannot mount the disk $1"
}
disk_unmount() { wait_until 10 umount "$DISKS/$1" || setup_failed "the disk $1 is busy"; }
disk_sync() { sync -f "$DISKS/$1"; }
disk_fail_writes() { chattr +i "$DISKS/$1.img" || setup_failed "cannot make the disk $1 fail"; }
disk_accept_writes() { chattr -i "$DISKS/$1.img"; }
# False once a write error has hit the file system's own log. Only disk_reboot helps then.
disk_usable() { touch "$DISKS/$1/probe" 2>/dev/null && sync "$DISKS/$1/probe" 2>/dev/null; }

# Nothing may have files open for these two. A reboot writes what is dirty, and empties the page cache.
disk_reboot() { disk_unmount "$1" && disk_mount "$1"; }
# Loses all that has not reached the device.
disk_power_cut() {
	disk_fail_writes "$1"
	disk_unmount "$1"
	disk_accept_writes "$1"
	disk_mount "$1"
}
