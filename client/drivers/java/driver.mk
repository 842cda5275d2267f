# The Java driver: a jar with its native library inside, in a Maven repository. It needs a JDK, and no Maven or Gradle.
JAVA_DIR  := client/drivers/java
JAVA_WORK := $(DRIVERS_WORK)/java
JAVA_JAR  := $(DRIVERS_OUT)/domicile-$(VERSION).jar
JAVA_MAVEN := $(DRIVERS_OUT)/maven/domicile/domicile/$(VERSION)/domicile-$(VERSION)
JAVA_SOURCES := $(wildcard $(JAVA_DIR)/src/domicile/*.java)
JAVA_TEST_SOURCES := $(wildcard tests/drivers/java/*.java bench/drivers/java/*.java)

# JAVA_HOME, or else the JDK of the first javac on the PATH.
JDK := $(or $(JAVA_HOME),$(patsubst %/bin/javac,%,$(firstword $(realpath $(addsuffix /javac,$(subst :, ,$(PATH)))))))
JAVA_QUICK := -XX:+UseSerialGC -XX:TieredStopAtLevel=1
JDK_JAVAC = $(JDK)/bin/javac $(JAVA_QUICK:%=-J%) --release 17 -Xlint:all -Xdoclint:all,-missing
JDK_JAR = $(JDK)/bin/jar $(JAVA_QUICK:%=-J%)
JNI_CFLAGS := -isystem $(JDK)/include -isystem $(JDK)/include/linux

TEST_DEPS += default-jdk-headless=cmd:javac checkstyle=cmd:checkstyle
DRIVER_LINT_CFLAGS += $(JNI_CFLAGS)

# JAVA_CORE=system links the installed libdomicile instead of bundling it.
JAVA_CORE ?= bundled
JAVA_LINK_bundled = $(DRIVER_LDFLAGS)
JAVA_LINK_system = -shared $$(pkg-config --libs domicile)
$(JAVA_WORK)/core-$(JAVA_CORE):
	$(if $(JAVA_LINK_$(JAVA_CORE)),,$(error JAVA_CORE must be bundled or system))
	@mkdir -p $(@D) && rm -f $(@D)/core-* && touch $@

# Makes $(1) if there is a JDK of version 17 or later.
with_jdk = if test -x $(JDK)/bin/javac && grep -Eqs '^JAVA_VERSION="(1[7-9]|[2-9][0-9])' $(JDK)/release; \
	then $(MAKE) --no-print-directory $(if $(Q),-s) $(1); \
	else $(call driver_skipped,java,it needs JDK 17 or later (install default-jdk-headless or set JAVA_HOME)); fi

.PHONY: driver-java driver-tests-java lint-driver-java
# Other drivers share these prerequisites, so they must not be left to the sub-make.
JAVA_SHARED := $(if $(filter bundled,$(JAVA_CORE)),$(DRIVER_CORE)) $(DRIVER_NOTICES)
driver-java: $(JAVA_SHARED)
	$(Q)+$(call with_jdk,$(JAVA_MAVEN).jar)
driver-tests-java: driver-java $(OUT)/lib/libdomicile.so
	$(Q)+$(call with_jdk,$(addprefix $(JAVA_WORK)/,adapter bench run))

# javac also writes the prototypes of the native methods.
$(JAVA_WORK)/domicile_Native.h: $(JAVA_SOURCES) $(JAVA_DIR)/src/module-info.java
	@$(if $(filter 1,$(V)),,echo "  JAVAC   $(JAVA_DIR)")
	$(Q)rm -rf $(@D)/classes
	$(Q)$(JDK_JAVAC) $(filter -Werror,$(WARNINGS)) -g -d $(@D)/classes -h $(@D) $^ && touch $@

$(JAVA_WORK)/libdomicile_jni.so: $(JAVA_WORK)/domicile_Native.h $(wildcard $(JAVA_DIR)/jni/*) client/domicile.h \
	$(JAVA_WORK)/core-$(JAVA_CORE) $(JAVA_SHARED)
	$(link) $(CFLAGS_ALL) $(JNI_CFLAGS) -fvisibility=hidden -include $< $(filter %.c,$^) $(JAVA_LINK_$(JAVA_CORE))

# The library's folder is named after the JVM's os.name and os.arch.
$(JAVA_JAR): $(JAVA_WORK)/libdomicile_jni.so $(JAVA_DIR)/pom.xml.in LICENSE $(DRIVER_NOTICES)
	@$(if $(filter 1,$(V)),,echo "  JAR     $@")
	$(Q)sed 's/@VERSION@/$(VERSION)/' $(JAVA_DIR)/pom.xml.in > $(<D)/pom.xml
	$(Q)printf '%s\n' groupId=domicile artifactId=domicile version=$(VERSION) > $(<D)/pom.properties
	$(Q)install -Dt $(<D)/classes/META-INF/maven/domicile/domicile $(<D)/pom.xml $(<D)/pom.properties
	$(Q)install -Dt $(<D)/classes/META-INF LICENSE $(DRIVER_NOTICES)
	$(Q)install -Dt $(<D)/classes/domicile/Linux-$$(uname -m | sed s/x86_64/amd64/) $<
	$(Q)mkdir -p $(@D) && $(JDK_JAR) --create --file $@ --module-version $(VERSION) -C $(<D)/classes .

$(JAVA_MAVEN).jar: $(JAVA_JAR)
	$(Q)mkdir -p $(@D) && $(JDK_JAR) --create --file $(JAVA_MAVEN)-sources.jar -C $(JAVA_DIR)/src .
	$(Q)cp $(JAVA_WORK)/pom.xml $(JAVA_MAVEN).pom && cp $< $@
	$(Q)for file in $(@D)/*.jar $(@D)/*.pom; do sha1sum < $$file | cut -c 1-40 > $$file.sha1; done

$(JAVA_WORK)/tests/Adapter.class: $(JAVA_TEST_SOURCES) $(JAVA_JAR)
	$(Q)$(JDK_JAVAC) $(filter -Werror,$(WARNINGS)) -cp $(JAVA_JAR) -d $(@D) $(JAVA_TEST_SOURCES)

# Launchers. `run` takes the name of a test class.
JAVA_ARGS_run := $(JAVA_QUICK) -Xcheck:jni
JAVA_ARGS_adapter := $(JAVA_ARGS_run) -Djava.util.logging.config.file=/dev/null Adapter
JAVA_ARGS_bench := Bench
$(addprefix $(JAVA_WORK)/,adapter bench run): $(JAVA_WORK)/tests/Adapter.class
	$(Q)printf '#!/bin/sh\nexec %s --enable-native-access=ALL-UNNAMED -XX:-UsePerfData -cp %s %s "$$@"\n' $(JDK)/bin/java \
	  $(abspath $(JAVA_JAR)):$(abspath $(<D)) '$(JAVA_ARGS_$(@F))' > $@ && chmod +x $@

lint-driver-java:
	$(Q)$(JDK_JAVAC) -Werror -d $(JAVA_WORK)/lint $(JAVA_SOURCES) $(JAVA_TEST_SOURCES)
	$(Q)JAVA_ARGS='$(JAVA_QUICK)' checkstyle -c $(JAVA_DIR)/checkstyle.xml $(JAVA_SOURCES) $(JAVA_TEST_SOURCES)
