# Moves, repair and storage at real data sizes. bench/scale/README.md describes the variables.
scale_flag = $(if $($(1)),--$(2) $($(1)))

.PHONY: bench-scale
bench-scale: all
	$(Q)PATH="$(abspath $(OUT))/bin:$$PATH" bench/scale/run.py $(call scale_flag,PARTS,parts) \
	  $(call scale_flag,KEYS,keys) $(call scale_flag,RATE,rate) $(call scale_flag,JOIN_GB,join-gb) \
	  $(call scale_flag,REPAIR_GB,repair-gb) $(call scale_flag,NODE_GB,node-gb) $(call scale_flag,BACKUP_GB,backup-gb) \
	  $(call scale_flag,SUBJECTS,subjects) $(call scale_flag,MOVED_SUBJECTS,moved-subjects)
