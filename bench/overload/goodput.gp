# Draws overload.tsv, from bench/bench-overload, in the current directory. Each series starts with its title.
set terminal svg size 960,540 dynamic background rgb 'white' font 'sans,13'
set output 'overload.svg'
set title 'Successful against offered puts, each store relative to its own peak'
set key outside right top
set grid
set xlabel 'offered load, times the peak'
set ylabel 'successful puts, % of the peak'
set xrange [0:*]
set yrange [0:*]
stats 'overload.tsv' using 0 nooutput
plot for [i = 0:STATS_blocks - 1] 'overload.tsv' index i using 1:2 with linespoints pointtype 7 title columnheader(1), \
	100 * (x < 1 ? x : 1) with lines dashtype 3 linecolor 'gray40' title 'ideal'
