# Uses Redmine through its REST API and its pages. `rails runner` runs this file.

def check(actual, expected)
  raise "expected #{expected.inspect}, got #{actual.inspect}" unless actual == expected
end

Setting.rest_api_enabled = "1"
admin = User.find_by!(login: "admin")
admin.update!(must_change_passwd: false)
ActionMailer::Base.perform_deliveries = false
ActionController::Base.allow_forgery_protection = false
Rails.application.env_config["action_dispatch.show_exceptions"] = false
browser = ActionDispatch::Integration::Session.new(Rails.application)
api = lambda do |verb, path, body = nil|
  headers = { "X-Redmine-API-Key" => admin.api_key, "Content-Type" => "application/json" }
  browser.process(verb, path, params: body&.to_json, headers: headers)
  raise "#{path}: #{browser.response.status} #{browser.response.body}" unless browser.response.successful?
  JSON.parse(browser.response.body.presence || "{}")
end

field = IssueCustomField.create!(name: "Cost", field_format: "int", is_for_all: true, is_filter: true, trackers: Tracker.all)
shop = api.(:post, "/projects.json", project: { name: "Shop", identifier: "shop" })["project"]
api.(:post, "/projects.json", project: { name: "Till", identifier: "till", parent_id: shop["id"] })
ann = api.(:post, "/users.json", user: { login: "ann", firstname: "Ann", lastname: "Ås", mail: "ann@example.com" })["user"]
api.(:post, "/projects/shop/memberships.json", membership: { user_id: ann["id"], role_ids: [Role.givable.first.id] })
version = api.(:post, "/projects/shop/versions.json", version: { name: "1.0", due_date: "2030-01-01" })["version"]
parent = api.(:post, "/issues.json", issue: { project_id: "shop", subject: "Open the café" })["issue"]
children = [30, 4, 200].map do |cost|
  issue = { project_id: "shop", subject: "Buy #{cost} cups", parent_issue_id: parent["id"], assigned_to_id: ann["id"],
            estimated_hours: 2, fixed_version_id: version["id"], custom_field_values: { field.id => cost } }
  api.(:post, "/issues.json", issue: issue)["issue"]["id"]
end
api.(:put, "/issues/#{children[0]}.json", issue: { notes: "Porcelain only", done_ratio: 60 })
api.(:post, "/issues/#{children[0]}/relations.json", relation: { issue_to_id: children[1], relation_type: "blocks" })
api.(:post, "/time_entries.json", time_entry: { issue_id: children[0], hours: 1.5, activity_id: TimeEntryActivity.first.id })
["First text", "Second text"].each { api.(:put, "/projects/shop/wiki/Wiki.json", wiki_page: { text: _1 }) }

ids = ->(filter) { api.(:get, "/issues.json?#{filter}")["issues"].map { _1["id"] } }
check ids.("cf_#{field.id}=%3E%3D10&sort=cf_#{field.id}:desc"), [children[2], children[0]]
check ids.("subject=~CUPS&sort=id"), children
total = api.(:get, "/issues/#{parent['id']}.json")["issue"]
check total.values_at("done_ratio", "total_estimated_hours", "total_spent_hours"), [20, 6.0, 1.5]
check api.(:get, "/search.json?q=porcelain")["results"].map { _1["id"] }, [children[0]]
check api.(:get, "/projects/shop/wiki/Wiki/1.json")["wiki_page"]["text"], "First text"

browser.post "/login", params: { username: "admin", password: "admin" }
pages = %W[/my/page /projects /activity /admin/projects /admin/info /users /users/#{ann['id']} /roles /workflows
           /issues/#{children[0]} /versions/#{version['id']} /projects/shop]
pages += %W[issues?group_by=assigned_to&t[]=spent_hours&t[]=cf_#{field.id}&c[]=last_notes&c[]=total_spent_hours
            issues/gantt issues/calendar issues/report roadmap settings wiki wiki/Wiki/history news files
            time_entries/report?criteria[]=user&columns=week].map { "/projects/shop/#{_1}" }
pages.each { check [_1, browser.get(_1)], [_1, 200] }

api.(:delete, "/issues/#{children[2]}.json")
check ids.("parent_id=#{parent['id']}&sort=id"), children[0, 2]
Project.find("shop").destroy
check [Project.count, Issue.count, TimeEntry.count], [0, 0, 0]
