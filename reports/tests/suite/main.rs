//! All tests of the reports in a browser and a web server are one program, so that they are built and run quickly.

mod browser;
mod serve;
mod webdriver;
