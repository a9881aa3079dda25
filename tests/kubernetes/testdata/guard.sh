# Sourced by process 1 of each new set of namespaces. It makes the machine's sysctls and cgroups
# read-only there. Only net.* stays writable, because it belongs to the network namespace. Each
# remount has "bind": without that it would change the machine's own mount.
[ $$ = 1 ] || { echo "$0 must be process 1 of new namespaces" >&2; exit 1; }

mount --make-rprivate /
mount -t proc proc /proc
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
for target in $(findmnt --submounts --list --noheadings --output TARGET /sys); do
	mount -o remount,bind,ro "$target"
done

mount -t tmpfs tmpfs /run
ip link set lo up
