# Draws sweep.tsv, from `bench/bench-latency sweep`, in the current directory.
set terminal svg size 960,540 dynamic background rgb 'white' font 'sans,13'
set output 'wan3-load.svg'
set title 'Put latency on wan3, mean of three regions'
set key outside right top
set grid
set xlabel 'offered puts per second'
set ylabel 'ms'
set logscale y 2
plot 'sweep.tsv' index 0 using 2:4 with lines dashtype 3 linecolor 'gray40' title 'floor', \
	'' index 0 using 2:5 with linespoints linecolor 1 pointtype 7 title 'Domicile p50', \
	'' index 0 using 2:6 with linespoints linecolor 1 pointtype 6 dashtype 2 title 'Domicile p99', \
	'' index 1 using 2:5 with linespoints linecolor 2 pointtype 7 title 'etcd p50', \
	'' index 1 using 2:6 with linespoints linecolor 2 pointtype 6 dashtype 2 title 'etcd p99'
