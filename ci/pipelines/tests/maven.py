"""Java programs from Maven artifacts."""

import hashlib
import os
import subprocess
import tempfile
from pathlib import Path

CACHE = Path(__file__).resolve().parents[3] / "target/maven"
GOAL = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath"
# These options favour a cheap start over peak speed.
JAVA = ["java", "-Xmx384m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Djava.net.preferIPv4Stack=true"]


def coordinates(artifact):
    return "<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>".format(*artifact.split(":"))


def class_path(*artifacts):
    """The class path of some `group:artifact:version` and their dependencies. The first call downloads them."""
    dependencies = "".join(f"<dependency>{coordinates(artifact)}</dependency>" for artifact in artifacts)
    project = f"<project><modelVersion>4.0.0</modelVersion>{coordinates('stoa:tests:1')}<dependencies>{dependencies}</dependencies></project>"
    cached = CACHE / hashlib.sha256(project.encode()).hexdigest()
    if not cached.exists() or not all(map(os.path.exists, cached.read_text().split(os.pathsep))):
        CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as directory:
            Path(directory, "pom.xml").write_text(project)
            subprocess.run(["mvn", "--batch-mode", "--quiet", GOAL, "-Dmdep.outputFile=jars"], cwd=directory, check=True, timeout=900)
            Path(directory, "jars").replace(cached)
    return cached.read_text()
