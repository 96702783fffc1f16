import os
from pathlib import Path

import images
import pytest
from images import Image


@pytest.fixture(scope="session")
def image(tmp_path_factory: pytest.TempPathFactory) -> Image:
    if archive := os.environ.get("QUORATE_IMAGE"):
        return Image.read(Path(archive))
    binary = Path(os.environ["QUORATE_BINARY"])
    version = images.output(binary, "version").partition("Quorate Version: ")[2].split()[0]
    commands = ["quorate", "etcd", "etcdctl", "etcdutl"]
    return images.build(tmp_path_factory.mktemp("image"), f"localhost/quorate:{version}", binary, commands)
