#!/bin/sh
# Prints the GOGC for compiling. With fewer garbage collections the compiler takes a fifth less time, but it can take
# twice the memory. So a machine or container with less than 1.5 GiB for each processor keeps Go's default.
bytes=$(sysctl -n hw.memsize 2>/dev/null) || bytes=$(($(getconf _PHYS_PAGES 2>/dev/null || echo 0) * $(getconf PAGE_SIZE)))
for file in /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; do
	limit=$(cat $file 2>/dev/null)
	if [ "$limit" -lt "$bytes" ] 2>/dev/null; then
		bytes=$limit
	fi
done
mib=$((bytes >> 20))
if [ $mib -ge 3072 ] && [ $((mib / $(getconf _NPROCESSORS_ONLN))) -ge 1536 ]; then
	echo 400
else
	echo 100
fi
