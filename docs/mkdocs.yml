# SPDX-License-Identifier: Apache-2.0
# The settings of the manual's web site. Build it with scripts/website, which adds the pages and the navigation.
site_name: Avocado
use_directory_urls: false
theme:
  name: material
  font: false # The site loads nothing from other servers.
  palette: {primary: green, accent: green}
  features: [navigation.tabs, navigation.indexes, search.highlight]
extra_css: [site.css]
markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.superfences
  - pymdownx.highlight
  - toc:
      permalink: true
      # Headings get the same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
